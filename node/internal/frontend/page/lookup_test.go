package page_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/testnet/chromium"
)

// The node forgets a key whose bucket is full again, and then cannot tell its hash from a new secret.
func TestAHashStaysTheSameCustomerAfterAReload(t *testing.T) {
	d, _, _ := openDesk(t, 1, ledgerConfig)
	hash := hashOf(secretKey)
	d.takeUntil(http.StatusOK, 0, "api_key", "api_key="+secretKey)
	d.lookUp("api_key", hash)
	d.want(http.StatusOK, 0, "POST /-/erase/api_key="+secretKey, "")
	for _, name := range []string{"api_key=" + hash, "org=" + hexKey} {
		d.reload()
		d.submit("topup", amountField(5))
		d.Until("the same customer gets the credits", chromium.Says("#receipt", "for "+name+" by 5"))
		d.lookUp("org", "0123456789ABCDEF0123456789ABCDEF")
	}
}

func (d desk) shows(name string) {
	d.t.Helper()
	d.Until("it shows "+name, visible("#customer")+fmt.Sprintf(` && document.querySelector("#customer-name").textContent === %q`, name))
}

func TestTheSearchTakesPastedCustomers(t *testing.T) {
	d, _, _ := openDesk(t, 1, supportConfig)
	d.takeUntil(http.StatusOK, 0, "monthly", "org=user%3Dodd")
	for text, name := range map[string]string{
		"org=acme":               "org=acme",
		"ORG=Acme Inc, user=ann": "org=Acme Inc, user=ann",
		"user=ann org=a=b":       "org=a=b, user=ann",
		"size=10":                "org=size=10",
		"user=odd":               "org=user=odd", // a known customer
	} {
		d.lookUp("org", text)
		d.shows(name)
		d.reload()
		d.shows(name)
	}
}

func TestANameKeepsTheJoinersOfItsScript(t *testing.T) {
	d, _, _ := openDesk(t, 1, supportConfig)
	for text, name := range map[string]string{"علی\u200cرضا": "علی\u200cرضا", "क्\u200dष": "क्\u200dष", "ac\u200cme": "ac\ufffdme"} {
		d.lookUp("org", text)
		d.shows("org=" + name)
	}
}

func TestANetworkCanBeLookedUpAndBlocked(t *testing.T) {
	d, _, _ := openDesk(t, 1, ledgerConfig)
	for network, address := range map[string]string{"203.0.113.0/24": "203.0.113.7", "2001:db8::/48": "2001:db8:0:1::7"} {
		d.lookUp("org", network)
		d.Until("a network has no usage", chromium.Says("#why", "not blocked as a whole")+" && !"+visible(`[data-usage], [data-action="plan"]`))
		d.submit("block", map[string]any{"note": "abuse"})
		d.denied("are blocked")
		d.inspect("network")
		d.takeUntil(http.StatusForbidden, 0, "ip", "ip="+address)
		d.lookUp("ip", address)
		d.submit("unblock-network", nil)
		d.takeUntil(http.StatusOK, 0, "ip", "ip="+address)
		d.Until("the dialog has closed", "!"+visible("#sure"))
	}
}

func TestThePageGivesTheTrueReasonForADenial(t *testing.T) {
	d, _, _ := openDesk(t, 1, ledgerConfig)
	d.want(http.StatusOK, 0, "PUT /-/plans/org=acme?blocked=unpaid", "")
	d.takeUntil(http.StatusForbidden, 0, "org", "org=acme")
	d.takeUntil(http.StatusTooManyRequests, 0, "id", "id=ann&cost=300")
	d.Until("only a limit that denies is blamed", chromium.Says("#wrong", "id is denying requests for “ann”."))
	d.lookUp("org", "acme")
	d.Until("the block is the reason, and not the quota", chromium.Says("#why", "are blocked")+" && !"+visible(".denies"))
	d.submit("unblock", nil)
	d.takeUntil(http.StatusOK, 0, "org", "org=acme")
	d.Until("a customer who was served last is not said to be denied", chromium.Says("#why", "ago, because of a block")+" && !"+chromium.Says("#why", "last request"))
}

func TestWarningsAreAboveTheFold(t *testing.T) {
	d, _, _ := openDesk(t, 1, bansConfig)
	for i := range 20 {
		d.takeUntil(http.StatusTooManyRequests, 0, "login", fmt.Sprint("user=user", i))
	}
	d.want(http.StatusOK, 0, "POST /-/failover?on=true", "")
	d.Until("the list is long", `document.querySelectorAll("#denials tbody tr").length === 15`)
	d.Do(chromedp.EmulateViewport(360, 640))
	d.Until("the warning is on the first screen", `document.querySelector("#wrong .note b").getBoundingClientRect().bottom + scrollY < innerHeight`)
	d.inspect("warning")
}
