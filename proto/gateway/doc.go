// Package gateway contains the code that `make proto` generates for the API over HTTP with JSON: a package of handlers for each
// package of messages, and the OpenAPI description of all of them. server/api/gateway serves both.
//
// proto/gateway.yaml assigns a path to each call. proto/openapi.yaml contains additions to the description.
package gateway

import _ "embed"

//go:embed openapi.swagger.json
var openAPI string

// OpenAPI describes every path of the gateway, in the JSON format of OpenAPI 2.0.
func OpenAPI() string { return openAPI }
