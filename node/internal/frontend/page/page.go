// Package page is what a browser gets from a node: a page for operators, and parts that the testnet's page shares.
//
//	page.html   what it shows, empty
//	page.js     asks the node once a second while somebody looks, and does what its buttons say
//	wrong.js    says in words what is wrong, and what to do
//	members.js, limits.js, keys.js, stores.js, denials.js, bans.js  one view each
//	lookup.js   which customer is open
//	customer.js the customer page, verdict.js its first lines, account.js and usage.js its parts
//	actions.js  the changes that it offers, confirm.js their dialog, writes.js sends and retries them
//	pointer.js  keeps the button under the pointer in place
//	api.js      the token and requests, format.js numbers and times, list.js lists
//	look.css    the look, dom.js how elements are made: the testnet's page has them, too
//
// The node decides whom a key names and which writes a limit accepts (httpapi/customerpage.go), and that a retried write counts once
// (httpapi/once.go).
//
// The page is files alone. All that it knows comes from the API, with the token of who looks. So a node that nobody looks at
// pays nothing. It has no build step, and a strict policy: text of clients, such as keys, can never become code.
package page

import (
	"embed"
	"mime"
	"net/http"
	"path"
	"regexp"
)

//go:embed assets
var assets embed.FS

// policy lets the page load its own files, ask its own node, and nothing else.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// unsent matches indentation, and the comments of a script. Leaving them out keeps the page small and its line numbers right.
var unsent = regexp.MustCompile(`(?m)^[ \t]*(?:// .*|/\*\* .* \*/$)?|([;{,]) // .*`)

// Serve answers with a file. If there is none of this name, it tells false, and writes nothing.
func Serve(w http.ResponseWriter, file string) bool {
	body, err := assets.ReadFile("assets/" + file)
	if err != nil {
		return false
	}
	body = unsent.ReplaceAll(body, []byte("$1"))
	h := w.Header()
	h.Set("Content-Type", mime.TypeByExtension(path.Ext(file)))
	h.Set("Content-Security-Policy", policy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache") // a new version of the node has a new page
	w.Write(body)
	return true
}
