package httpapi

import "net/http"

// handleProfiles serves nothing in the playground. The pages of the traces use text/template, with which the linker would keep all exported
// methods of the program.
func (Config) handleProfiles(*http.ServeMux) {}
