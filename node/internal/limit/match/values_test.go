package match

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// described is a request as middleware describes it.
type described struct {
	attributes
	form url.Values
}

func (d *described) Attribute(name string) ([]string, bool) { return d.form[name], true }

// judgeParameter returns the outcomes of a condition for a query or a Cookie header, in a proxy
// check and through middleware.
func judgeParameter(t *testing.T, c crdt.Condition, key, text string) (direct, middleware outcome) {
	r := &http.Request{RequestURI: "/?" + text, Header: http.Header{"Cookie": strings.Split(text, "\n")}}
	when, unless := Compile(&crdt.Definition{Key: key, When: []crdt.Condition{c}}), Compile(&crdt.Definition{Key: key, Unless: []crdt.Condition{c}})
	form, err := url.ParseQuery(api.Describe(r, when.Needs(), false))
	if err != nil {
		t.Fatal(err)
	}
	of := func(a Attributes) outcome {
		return outcomeOf(when.Applies(&Request{Attributes: a}), !unless.Applies(&Request{Attributes: a}))
	}
	return of(&attributes{target: r.RequestURI, headers: r.Header}), of(&described{form: form})
}

func query(h crdt.HeaderCondition) crdt.Condition {
	return crdt.Condition{Query: []crdt.HeaderCondition{h}}
}

func cookie(h crdt.HeaderCondition) crdt.Condition {
	return crdt.Condition{Cookies: []crdt.HeaderCondition{h}}
}

func TestQueryParametersAndCookies(t *testing.T) {
	long := strings.Repeat("a", 2000)
	for _, c := range []struct {
		condition          crdt.Condition
		key                string
		yes, uncertain, no string // separated by |
	}{
		{condition: query(crdt.HeaderCondition{Name: "q"}), yes: "q=1|q=%FF|a=1&q=a+b%21|q=1&q=2|a=;&q=1|a=%zz&q=1|q=+" + long,
			uncertain: "q|q=|q=&q=1|Q=1|%71=1|q[]=1|q%5Ba%5D=1|[q]=1|+q=1|a=1;q=1|q=1;a|q=%zz|a=#&q=1|a=#q=1|a=1;q=" + long + "|" + strings.Repeat("&", 1000) + "q=1",
			no:        "|a=q|qq=1|q_a=1|a[q]=1|a=%26q=1|a=#"},
		{condition: query(crdt.HeaderCondition{Name: "q"}), key: "user:query=q,hash", yes: "q=1", uncertain: "q[]=1|q[]=|q=&q=1", no: "|q|q="},
		{condition: query(crdt.HeaderCondition{Name: "f", Values: []string{"a b", "c++", "csv"}}), yes: "f=csv|f=%63sv|f=a+b|f=a%20b|f=c%2B%2B",
			uncertain: "f=c++|f=csv&f=x|f=&f=csv|%66=csv|f=csv;|f[]=csv|f[a=b]=csv|a=1;F=%63sv|f=csv#|f=+" + long + "&f=csv", no: "f[]=x|F=x|f=x;csv|f=100%|f=caf%E9|f=x#y|f=|f=CSV|f=x+y|%66=x|f=%2563sv"},
		{condition: query(crdt.HeaderCondition{Name: "ids[]"}), yes: "ids[]=1|ids%5B%5D=1", uncertain: "ids=1|ids[0]=1", no: "id=1"},
		{condition: query(crdt.HeaderCondition{Name: "q", Expressions: []string{"^a.*z$"}}), yes: "q=abz|q=a+z",
			uncertain: "q=a%0Az|q=az%0A|q=" + strings.Repeat("b", maxValue+1), no: "|q=|q=b|q=b%0Ab|q=AZ|q=" + strings.Repeat("b", maxValue)},
		{condition: cookie(crdt.HeaderCondition{Name: "sid"}), yes: "sid=1|a=b c; sid=s%3A1|a=1\nsid=\"1\"|sid=%3A" + long,
			uncertain: `sid|sid=|sid=""|sid=1; sid=|SID=1|%73id=1|sid =1|a=1, sid=1|a=1 sid=1|sid="\061"|sid="1|%73id=` + long + "|\xa0sid=1", no: "|a=sid|sids=1|a=b sid"},
		{condition: cookie(crdt.HeaderCondition{Name: "sid"}), key: "ip+cookie=sid", yes: "sid=1", no: `sid=|sid=""`},
		{condition: cookie(crdt.HeaderCondition{Name: "t", Values: []string{"a b", "pro"}}), yes: "t=pro|a=1;t=pro ",
			uncertain: `t="pro"|t=%70ro|t=a+b|t=pro; t=x|t=pro,x|t= pro|t="\160ro"|a=1, t=pro|T=pro`, no: `t=x y|t={"a":1,"b":2}|t=proé|T=x|t=|t=x|t="x"|t=%78|t=%zz`},
	} {
		for want, texts := range map[outcome]string{yes: c.yes, uncertain: c.uncertain, no: c.no} {
			for text := range strings.SplitSeq(texts, "|") {
				if direct, middleware := judgeParameter(t, c.condition, c.key, text); texts != "" && (direct != want || middleware != want) {
					t.Errorf("%v%v on %.40q: outcome %d, and %d through middleware, want %d", c.condition.Query, c.condition.Cookies, text, direct, middleware, want)
				}
			}
		}
	}
}

func TestParametersThatAreNotSuppliedAreUnknown(t *testing.T) {
	for _, c := range []crdt.Condition{query(crdt.HeaderCondition{Name: "q"}), cookie(crdt.HeaderCondition{Name: "q"})} {
		rule := Compile(&crdt.Definition{When: []crdt.Condition{c}})
		for _, a := range []Attributes{&attributes{}, &described{attributes{target: "/"}, url.Values{}}} {
			if req := (&Request{Attributes: a}); !rule.Applies(req) || !strings.HasSuffix(rule.Explain(req)[0], " q is unknown") {
				t.Errorf("%+v: %q", a, rule.Explain(req))
			}
		}
	}
}

func TestPathExpressions(t *testing.T) {
	for source, cases := range map[string]map[outcome]string{
		"^/(search|find)$": {yes: "/search /find/ /%73earch", uncertain: "/SEARCH //search?a /a/../find /find;a", no: "/ /searches /a/find"},
		"^/health/$":       {yes: "/health/ /health//?a", uncertain: "/health /Health/ /health?/", no: "/health/a"},
		"^/api/.+$":        {yes: "/api/a/b", uncertain: "/api/a%0Ab /api/../a", no: "/api /api/"},
		"^/$":              {yes: "/ //", no: "/a"},
		"^/[^a-z]+$":       {yes: "/A", no: "/a"},
	} {
		for want, targets := range cases {
			for _, target := range strings.Fields(targets) {
				if got := judge(t, crdt.Condition{PathExpressions: []string{source}}, attributes{target: target}); got != want {
					t.Errorf("%s on %s: outcome %d, want %d", source, target, got, want)
				}
			}
		}
	}
}

func TestHostAndHeaderExpressions(t *testing.T) {
	host := crdt.Condition{Hosts: []string{"b.test"}, HostExpressions: []string{`^API\d\.test$`}}
	for value, want := range map[string]outcome{"Api1.test.:80": yes, "b.test": yes, "": uncertain, "api.test": no} {
		if got := judge(t, host, attributes{host: value}); got != want {
			t.Errorf("host %q: outcome %d, want %d", value, got, want)
		}
	}
	agent := crdt.Condition{Headers: []crdt.HeaderCondition{{Name: "a", Expressions: []string{"(?i)bot|^$"}}}}
	half := strings.Repeat("x", maxValue/2)
	for values, want := range map[string]outcome{"aBot/1": yes, "bot x": uncertain, "": uncertain, half + " " + half: uncertain, half: no} {
		if got := judge(t, agent, attributes{headers: map[string][]string{"A": strings.Fields(values)}}); got != want {
			t.Errorf("header %.20q: outcome %d, want %d", values, got, want)
		}
	}
}

// A value that net/http would read is always selected, no other value is exempt, and a middleware
// description is never more certain than a proxy check.
func FuzzParameters(f *testing.F) {
	for _, seed := range []string{"q=a", "%71=%61&q", "b=1;q=a", `q="a"; Q[]=+`, "q=a#"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		h := crdt.HeaderCondition{Name: "q", Values: []string{"a"}}
		form, _ := url.ParseQuery(text) // it returns the valid pairs, as r.URL.Query does
		read := ""
		if c, err := (&http.Request{Header: http.Header{"Cookie": strings.Split(text, "\n")}}).Cookie("q"); err == nil {
			read = c.Value
		}
		for i, c := range []crdt.Condition{query(h), cookie(h)} {
			direct, middleware := judgeParameter(t, c, "", text)
			matches := []string{form.Get("q"), read}[i] == "a"
			directIsWrong := matches && direct == no || !matches && direct == yes
			middlewareIsWrong := middleware != direct && middleware != uncertain
			if directIsWrong || middlewareIsWrong {
				t.Errorf("%+v on %q: outcome %d, and %d through middleware", c, text, direct, middleware)
			}
		}
	})
}

// Every expression that a definition may have compiles, also with the flags that this package adds.
func FuzzExpression(f *testing.F) {
	for _, seed := range []string{"(?i)a|b", `\Qa`, "(a{9}){9}", "(?-s:.)$"} {
		f.Add(seed)
	}
	f.Fuzz(func(_ *testing.T, source string) {
		if crdt.CheckExpression(source) == nil {
			for _, field := range []field{hostField, pathField, headerField} {
				compileExpressions([]string{source}, field)
			}
		}
	})
}

func BenchmarkHeaderAgainst32Expressions(b *testing.B) {
	var d crdt.Definition
	for i := range crdt.MaxConditions {
		source := fmt.Sprintf([]string{"(?i)bot%d|crawl", "(a+)+%d$", `(a|aa)*\d{%d}b`, "a.*a.*a.*z%d"}[i%4], i)
		d.When = append(d.When, crdt.Condition{Headers: []crdt.HeaderCondition{{Name: "a", Expressions: []string{source}}}})
	}
	rule := Compile(&d)
	for _, kib := range []int{1, 2, 4} {
		a := &attributes{headers: map[string][]string{"A": {strings.Repeat("a", kib<<10)}}}
		b.Run(fmt.Sprintf("%dKiB", kib), func(b *testing.B) {
			for b.Loop() {
				if rule.Applies(&Request{Attributes: a}) {
					b.Fatal("an expression matches")
				}
			}
		})
	}
}

func BenchmarkOrdinaryRequest(b *testing.B) {
	rule := Compile(&crdt.Definition{When: []crdt.Condition{{PathExpressions: []string{"^/(search|find)$"},
		Query: []crdt.HeaderCondition{{Name: "q"}}, Cookies: []crdt.HeaderCondition{{Name: "sid", Expressions: []string{"^[a-z]+$"}}}}}})
	a := &attributes{target: "/search?page=2&q=shoes", headers: map[string][]string{"Cookie": {"theme=dark; sid=abc"}}}
	b.ReportAllocs()
	for b.Loop() {
		if !rule.Applies(&Request{Attributes: a}) {
			b.Fatal("the limit is skipped")
		}
	}
}

func TestUpgradeIsAListThatIgnoresCase(t *testing.T) {
	c := crdt.Condition{Headers: []crdt.HeaderCondition{{Name: "upgrade", Values: []string{"websocket"}}}}
	for value, want := range map[string]outcome{"websocket": yes, "WebSocket": uncertain, "h2c, websocket": uncertain, "h2c": no} {
		if got := judge(t, c, attributes{target: "/", headers: http.Header{"Upgrade": {value}}}); got != want {
			t.Errorf("%s: outcome %d, want %d", value, got, want)
		}
	}
}
