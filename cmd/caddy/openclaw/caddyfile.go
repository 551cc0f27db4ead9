package openclaw

import (
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/caddyconfig/httpcaddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// The two directives make the same handler. One runs before authentication, so that it sees wrong
// passwords. The other runs after it, so that it knows the user.
const (
	limitDirective     = "openclaw_limit"
	userLimitDirective = "openclaw_user_limit"
)

func init() {
	httpcaddyfile.RegisterGlobalOption(appName, parseApp)
	httpcaddyfile.RegisterHandlerDirective(limitDirective, parseHandler)
	httpcaddyfile.RegisterDirectiveOrder(limitDirective, httpcaddyfile.Before, "basicauth") // the old name, which precedes basic_auth
	httpcaddyfile.RegisterHandlerDirective(userLimitDirective, parseHandler)
	httpcaddyfile.RegisterDirectiveOrder(userLimitDirective, httpcaddyfile.After, "request_header")
}

// parseApp parses the global option:
//
//	openclaw_edge [<config>] {
//		config|node|region|http|gossip|advertise|voters|data_dir <value>
//		join <addresses...>
//		no_vote
//	}
func parseApp(d *caddyfile.Dispenser, earlier any) (any, error) {
	d.Next()
	if earlier != nil {
		return nil, d.Errf("%s is repeated; a process has one node", appName)
	}
	var s Settings
	var voters string
	d.Args(&s.Config)
	err := options{
		values: map[string]*string{
			"config": &s.Config, "node": &s.Node, "region": &s.Region, "http": &s.HTTP, "gossip": &s.Gossip, "advertise": &s.Advertise, "data_dir": &s.DataDir,
			"voters": &voters,
		},
		lists: map[string]*[]string{"join": &s.Join},
		flags: map[string]*bool{"no_vote": &s.NoVote},
	}.parse(d)
	if err == nil && voters != "" {
		if s.Voters, err = strconv.Atoi(voters); err != nil || s.Voters < 1 {
			err = d.Errf("voters %q: use the number of voting nodes in all regions", voters)
		}
	}
	return httpcaddyfile.App{Name: appName, Value: caddyconfig.JSON(s, nil)}, err
}

// parseHandler parses either directive:
//
//	openclaw_limit [<matcher>] <limit> {
//		key <value>
//		fail_closed
//		errors
//	}
func parseHandler(helper httpcaddyfile.Helper) (caddyhttp.MiddlewareHandler, error) {
	d, h := helper.Dispenser, new(Handler)
	d.Next()
	directive := d.Val()
	if !d.Args(&h.Limit) {
		return nil, d.Errf("%s needs the name of a limit or group", directive)
	}
	err := options{
		values: map[string]*string{"key": &h.Key},
		flags:  map[string]*bool{"fail_closed": &h.FailClosed, "errors": &h.Errors},
	}.parse(d)
	if directive == limitDirective && strings.Contains(h.Key, "{http.auth.") {
		return nil, d.Errf("%s runs before authentication, so the key %s would be empty; use %s", directive, h.Key, userLimitDirective)
	}
	return h, err
}

// options says where the options of a block are stored, by their names.
type options struct {
	values map[string]*string
	lists  map[string]*[]string
	flags  map[string]*bool
}

// parse reads the block that follows the last argument, if there is one.
func (o options) parse(d *caddyfile.Dispenser) error {
	if d.NextArg() {
		return d.ArgErr()
	}
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		name := d.Val()
		args := d.RemainingArgs()
		value := o.values[name]
		list := o.lists[name]
		flag := o.flags[name]
		switch {
		case value == nil && list == nil && flag == nil:
			return d.Errf("unknown option %q", name)
		case value != nil && *value != "":
			return d.Errf("%s is repeated", name)
		case value != nil && len(args) == 1 && args[0] != "":
			*value = args[0]
		case list != nil && len(args) > 0:
			*list = append(*list, args...)
		case flag != nil && len(args) == 0:
			*flag = true
		default:
			return d.ArgErr()
		}
	}
	return nil
}
