package limit

import "testing"

func FuzzParseNetwork(f *testing.F) {
	for text, want := range map[string]string{
		"10.1.2.3/8": "10.0.0.0/8", "2001:DB8::1/32": "2001:db8::/32", "::ffff:10.1.2.3/112": "10.1.0.0/16", "64:ff9b::10.1.2.3/120": "10.1.2.0/24",
		"64:ff9b::/64": "64:ff9b::/64", "::ffff:0:0/96": "0.0.0.0/0",
	} {
		if got, ok := ParseNetwork(text); !ok || got.String() != want {
			f.Errorf("%s: %s, want %s", text, got, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		network, ok := ParseNetwork(text)
		if again, _ := ParseNetwork(network.String()); ok && (again != network || network != network.Masked()) {
			t.Errorf("%q is %s, and then %s", text, network, again)
		}
	})
}
