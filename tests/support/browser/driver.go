package browser

import "errors"

// driver controls one page of a browser. Unlike the methods of [Page], its methods do not wait for elements.
type driver interface {
	// open returns once the browser is ready for the other methods.
	open() error
	navigate(url string) error
	resize(width, height int) error
	prefer(dark, motion bool) error
	// evaluate returns the value of an expression or of its promise, as package json decodes it.
	evaluate(expression string) (any, error)
	mouse(mouseEvent) error
	press(key string, shift bool) error
	// insert types a whole text into the focused field.
	insert(text string) error
	paste() error
	saveDownloads(dir string) error
	screenshot() ([]byte, error)
	// incidents returns the errors and the requests of the page so far.
	incidents() []incident
	close()
}

// errLeftPage means that the browser has left the page during an evaluation.
var errLeftPage = errors.New("the browser has left the page")

// mouseEvent has the fields of Input.dispatchMouseEvent in the DevTools protocol.
type mouseEvent struct {
	Type       string  `json:"type"` // mouseMoved, mousePressed or mouseReleased
	X          float64 `json:"x"`
	Y          float64 `json:"y"`
	Button     string  `json:"button"`
	Buttons    int     `json:"buttons"`
	ClickCount int     `json:"clickCount"`
}

// incident is a request, which has only a URL, or an error. The error of a request has both.
type incident struct{ URL, Error string }
