package envoy

import (
	"slices"
	"strings"
)

// A descriptor supplies decision.Attributes through its entries: those named method, host and path,
// and those named like a header. Envoy sends only what its route config lists, so an attribute
// without an entry is unknown, unless the rule lists it in Headers.

// Method implements decision.Attributes.
func (p *part) Method() string { return p.single("method") }

// Host implements decision.Attributes.
func (p *part) Host() string { return p.single("host") }

// Target implements decision.Attributes.
func (p *part) Target() string { return p.single("path") }

// ClientAddress implements denials.Client.
func (p *part) ClientAddress() string { return p.single("remote_address") }

// Header implements decision.Attributes.
func (p *part) Header(name string) (values []string, known bool) {
	for _, e := range p.descriptor.GetEntries() {
		if strings.EqualFold(e.GetKey(), name) {
			values = append(values, e.GetValue())
		}
	}
	return values, values != nil || slices.ContainsFunc(p.rule.Headers, func(header string) bool { return strings.EqualFold(header, name) })
}

// single returns the value of the only entry with a name, or "" if there is none or several.
func (p *part) single(name string) (value string) {
	found := false
	for _, e := range p.descriptor.GetEntries() {
		if strings.EqualFold(e.GetKey(), name) {
			if found {
				return ""
			}
			value, found = e.GetValue(), true
		}
	}
	return value
}
