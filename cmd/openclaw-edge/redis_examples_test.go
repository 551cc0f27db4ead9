package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// redisClient describes how to run the example for one language from the Redis documentation page.
// The program reads lines such as "ann 300 2", makes 300 calls for the user from each of 2
// concurrent callers, and prints how many were allowed, or the error that a call raised.
type redisClient struct {
	language string   // the language of the code block in the page
	has      []string // a command that succeeds where the library is installed
	run      string   // the program and its file
	text     string   // the content of the file, in which the example replaces EXAMPLE
}

func redisClients() []redisClient {
	python := "python3"
	if exec.Command(python, "-c", "import redis").Run() != nil {
		python = "/usr/bin/python3" // Debian's Python packages are installed for this interpreter
	}
	return []redisClient{
		{"python", []string{python, "-c", "import redis"}, python + " ask.py", `EXAMPLE
import sys
from concurrent.futures import ThreadPoolExecutor
threads = ThreadPoolExecutor(64)
for line in sys.stdin:
    user, calls, callers = line.split()
    try:
        print(sum(threads.map(lambda _: sum(allowed(user) for _ in range(int(calls))), range(int(callers)))), flush=True)
    except Exception as e:
        print("error:", e, flush=True)
`},
		{"js", []string{"node", "-e", "require('ioredis')"}, "node ask.mjs", `EXAMPLE
import { createInterface } from "node:readline";
for await (const line of createInterface({ input: process.stdin })) {
  const [user, calls, callers] = line.split(" ");
  let passed = 0;
  try {
    await Promise.all(Array.from({ length: callers }, async () => {
      for (let i = 0; i < calls; i++) if (await allowed(user)) passed++;
    }));
    console.log(passed);
  } catch (e) {
    console.log("error:", e.message);
  }
}
`},
		{"java", []string{"javap", "redis.clients.jedis.RedisClient"}, "java Ask.java", `
import java.util.*;
import java.util.concurrent.*;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.*;
class Ask {
EXAMPLE
  public static void main(String[] args) throws InterruptedException {
    Ask ask = new Ask();
    ExecutorService threads = Executors.newCachedThreadPool();
    for (Scanner in = new Scanner(System.in); in.hasNext();) {
      String user = in.next();
      int calls = in.nextInt(), callers = in.nextInt(), total = 0;
      Callable<Integer> caller = () -> {
        int passed = 0;
        for (int i = 0; i < calls; i++) passed += ask.allowed(user) ? 1 : 0;
        return passed;
      };
      try {
        for (Future<Integer> passed : threads.invokeAll(Collections.nCopies(callers, caller))) total += passed.get();
        System.out.println(total);
      } catch (ExecutionException e) {
        System.out.println("error: " + e.getCause().getMessage());
      }
    }
  }
}
`},
		{"php", []string{"php", "-r", "new Redis;"}, "php ask.php", `<?php
EXAMPLE
while (fscanf(STDIN, '%s %d %d', $user, $calls, $callers)) {
    try {
        for ($passed = 0; $calls > 0; $calls--) $passed += allowed($user);
        echo $passed * $callers, "\n"; // PHP's callers are processes that share nothing, so one stands for all
    } catch (RedisException $e) {
        echo "error: {$e->getMessage()}\n";
    }
}
`},
		{"ruby", []string{"ruby", "-rredis", "-e", "0"}, "ruby ask.rb", `EXAMPLE
$stdout.sync = true
while line = gets
  user, calls, callers = line.split
  begin
    others = Array.new(callers.to_i - 1) { Thread.new { calls.to_i.times.count { allowed?(user) } } }
    puts calls.to_i.times.count { allowed?(user) } + others.sum(&:value)
  rescue Redis::BaseError => e
    puts "error: #{e.message}"
  end
end
`},
	}
}

// The Go example of docs/integrations/redis.md.
var edge = redis.NewClient(&redis.Options{
	Addr: "127.0.0.1:6379", Password: os.Getenv("OPENCLAW_API_TOKEN"),
	ContextTimeoutEnabled: true, DialerRetries: 1, MaxRetries: -1, // one attempt each
})

func allowed(ctx context.Context, user string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond) // unlike ReadTimeout, it includes the wait for a pooled connection
	defer cancel()
	reply, err := edge.Do(ctx, "TAKE", "per-user", user).Int64Slice()
	var network net.Error
	if errors.As(err, &network) || errors.Is(err, io.EOF) {
		return true, nil
	}
	return err == nil && reply[0] == 0, err
}

// example calls a documentation example repeatedly for a user, from each of the concurrent callers,
// and returns how many calls were allowed.
type example func(user string, calls, callers int) (passed int, err error)

// startExample starts an example that connects to the Redis port at address. It uses token unless
// that is empty.
type startExample func(t *testing.T, address, token string) example

// forEachExample runs a test with the example of each language whose library is installed.
func forEachExample(t *testing.T, test func(*testing.T, startExample)) {
	t.Run("go", func(t *testing.T) { test(t, startGoExample) })
	for _, c := range redisClients() {
		t.Run(c.language, func(t *testing.T) {
			t.Parallel()
			c.require(t)
			examples := blocks(documents(t)["cmd/openclaw-edge/docs/integrations/redis.md"], c.language)
			if len(examples) != 1 {
				t.Fatalf("%d examples", len(examples))
			}
			test(t, func(t *testing.T, address, token string) example {
				_, port, _ := net.SplitHostPort(address)
				cmd := c.command(t, strings.Replace(c.text, "EXAMPLE", strings.Replace(examples[0], "6379", port, 1), 1))
				if token != "" {
					cmd.Env = append(cmd.Env, "OPENCLAW_API_TOKEN="+token)
				}
				return asker(t, cmd)
			})
		})
	}
}

// startGoExample replaces the example's client, so tests that use it must not run in parallel.
func startGoExample(t *testing.T, address, token string) example {
	o := edge.Options()
	options := redis.Options{Addr: address, Password: token, ContextTimeoutEnabled: o.ContextTimeoutEnabled, DialerRetries: o.DialerRetries, MaxRetries: -1}
	// The default pool grows with the processors, and gives up after seconds. With this one, only
	// the example's own deadline ends a wait.
	options.PoolSize, options.PoolTimeout = 1, time.Hour
	edge.Close()
	edge = redis.NewClient(&options)
	t.Cleanup(func() { edge.Close() })
	return func(user string, calls, callers int) (int, error) {
		ctx, cancel := context.WithCancel(t.Context()) // a deadline would count as a network error
		defer cancel()
		defer time.AfterFunc(patience, cancel).Stop()
		var passed atomic.Int64
		var group errgroup.Group
		for range callers {
			group.Go(func() error {
				for range calls {
					ok, err := allowed(ctx, user)
					if err != nil {
						return err
					}
					if ok {
						passed.Add(1)
					}
				}
				return nil
			})
		}
		err := group.Wait()
		return int(passed.Load()), err
	}
}

// require skips the test unless the library is installed.
func (c redisClient) require(t *testing.T) {
	tier.Integration(t)
	has := exec.Command(c.has[0], c.has[1:]...)
	has.Dir = "testdata/redis"
	if out, err := has.CombinedOutput(); err != nil {
		if c.has[0] == "javap" {
			t.Skip("optional: it needs Java, with Jedis in CLASSPATH")
		}
		tier.Missing(t, "%s: %v %.200s", strings.Join(c.has, " "), err, out)
	}
}

// command returns the command that runs this program text, without a token in its environment.
func (c redisClient) command(t *testing.T, text string) *exec.Cmd {
	modules, err := filepath.Abs("testdata/redis/node_modules")
	if err != nil {
		t.Fatal(err)
	}
	dir, command := t.TempDir(), strings.Fields(c.run)
	if err := os.WriteFile(filepath.Join(dir, command[1]), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(modules, filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OPENCLAW_API_TOKEN=") })
	return cmd
}

const perUserLimit = "limits: [{name: per-user, capacity: 100, refill_rate: 1/h}]"

// startRedisPort starts a node with a Redis port, and returns the address of that port.
func startRedisPort(t *testing.T, config string) (*process.Node, string) {
	address := process.FreeAddr(t)
	return process.Start(t, process.Options{Config: config, Env: []string{"OPENCLAW_REDIS=" + address, "TOKEN_OF_THE_NODE=" + apiToken}}), address
}

// The examples enforce the limit, fail open while the node hangs or is down, and enforce the limit
// again when it is back.
func TestExamplesForRedisClients(t *testing.T) {
	seeds.SkipSlow(t)
	forEachExample(t, func(t *testing.T, start startExample) {
		n, address := startRedisPort(t, perUserLimit)
		call := start(t, address, "")
		passes := func(user string, calls int) int {
			t.Helper()
			passed, err := call(user, calls, 1)
			if err != nil {
				t.Fatal(err)
			}
			return passed
		}
		asks := func(user string) {
			n.Eventually(patience, "is asked", func() bool { return passes(user, 101) < 101 })
		}
		asks("early") // some clients connect in the background, and let requests pass until then
		if passed := passes("ann", 300); passed < 100 || passed > 110 {
			t.Errorf("%d of 300 passed, want 100", passed)
		}
		n.Pause()
		if passed := passes("ann", 5); passed != 5 {
			t.Errorf("%d of 5 passed while the node hung", passed)
		}
		n.Resume()
		asks("ann")
		if passes("bob", 1) != 1 {
			t.Error("bob got an answer that was for ann")
		}
		n.Stop()
		if passed := passes("ann", 5); passed != 5 {
			t.Errorf("%d of 5 passed without a node", passed)
		}
		n.Restart()
		asks("ann")
	})
}

// While a node hangs, no caller waits for another. If they took turns, their timeouts would add up
// to 80 s, which is more than patience. The calls that failed open are not sent again, where they
// would consume tokens.
func TestExamplesForRedisClientsFailOpenForManyCallers(t *testing.T) {
	seeds.SkipSlow(t)
	const calls, callers = 5, 64
	forEachExample(t, func(t *testing.T, start startExample) {
		n, address := startRedisPort(t, perUserLimit)
		n.Pause()
		call := start(t, address, "")
		for _, when := range []string{"before the client connected", "with open connections"} {
			if passed, err := call("ann", calls, callers); passed != calls*callers || err != nil {
				t.Fatalf("the node hung %s: %d of %d passed: %v", when, passed, calls*callers, err)
			}
			n.Kill() // it has read none of those calls
			n.Restart()
			n.Eventually(patience, "is asked", func() bool {
				passed, err := call("bob", calls, callers) // this also fills the client's pool
				return passed < calls*callers && err == nil
			})
			if left := n.Tokens("per-user", "ann"); left != 100 {
				t.Errorf("the node hung %s: %v tokens are left after its restart, want 100", when, left)
			}
			n.Pause()
		}
	})
}

// An example that mistook a wrong token or limit name for an outage would silently let every
// request pass.
func TestExamplesForRedisClientsRaiseConfigurationErrors(t *testing.T) {
	seeds.SkipSlow(t)
	const withToken = "\napi: {token_env: TOKEN_OF_THE_NODE, require_token: true}"
	forEachExample(t, func(t *testing.T, start startExample) {
		n, address := startRedisPort(t, "limits: [{name: renamed, capacity: 1, refill_rate: 1}]"+withToken)
		for token, want := range map[string]string{"": "AUTH TOKEN", "a-wrong-token": "invalid API token", apiToken: "unknown limit"} {
			call := start(t, address, token)
			n.Eventually(patience, fmt.Sprintf("makes the example raise %q", want), func() bool { // some clients connect in the background
				_, err := call("ann", 1, 1)
				return err != nil && strings.Contains(err.Error(), want)
			})
			if passed, err := call("ann", 1, 1); err == nil {
				t.Errorf("token %q: the second call raised no error, and %d passed", token, passed)
			}
		}
	})
}

// The transactions of client libraries run completely, or take nothing.
func TestTransactionsOfRedisClients(t *testing.T) {
	seeds.SkipSlow(t)
	programs := map[string]string{
		"python": `import redis
def run(*commands):
    pipe = redis.Redis(port=6379).pipeline()
    for command in commands:
        pipe.execute_command(*command.split())
    try:
        return pipe.execute()
    except redis.ResponseError as e:
        return str(e)
print("unknown command" in run("TAKE per-user ann", "TAEK per-user ann"))
print("exceed 1 MiB" in run(*["TAKE per-user ann"] * 100000))
replies = run(*["TAKE per-user ann"] * 10000)
print(len(replies), sum(reply[0] == 0 for reply in replies))
`,
		"js": `import { Redis } from "ioredis";
const edge = new Redis({ port: 6379 });
function run(commands) {
  const multi = edge.multi();
  for (const command of commands) multi.call(...command.split(" "));
  return multi.exec().catch((e) => e.message);
}
console.log((await run(["TAKE per-user ann", "TAEK per-user ann"])).startsWith("EXECABORT"));
console.log((await run(Array(100000).fill("TAKE per-user ann"))).includes("exceed 1 MiB"));
const replies = await run(Array(10000).fill("TAKE per-user ann"));
console.log(replies.length, replies.filter(([, reply]) => reply[0] === 0).length);
edge.disconnect();
`,
	}
	for _, c := range redisClients() {
		if programs[c.language] == "" {
			continue
		}
		t.Run(c.language, func(t *testing.T) {
			c.require(t)
			_, address := startRedisPort(t, perUserLimit)
			_, port, _ := net.SplitHostPort(address)
			out, err := c.command(t, strings.Replace(programs[c.language], "6379", port, 1)).CombinedOutput()
			if want := "true\ntrue\n10000 100\n"; err != nil || !strings.EqualFold(string(out), want) {
				t.Errorf("%v\n%s\nwant\n%s", err, out, want)
			}
		})
	}
}

// asker starts the program of a redisClient, and returns a function that calls it. The test fails
// if a response takes longer than patience. With the examples' timeouts, five calls to a hung node
// take a twentieth of that time.
func asker(t *testing.T, cmd *exec.Cmd) example {
	var log program.Output
	cmd.Stderr = &log
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, said := io.Pipe()
	cmd.Stdout = said
	child, err := program.Run(cmd)
	if err != nil {
		t.Fatal(err)
	}
	answers := make(chan string)
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			select {
			case answers <- lines.Text():
			case <-t.Context().Done():
			}
		}
	}()
	t.Cleanup(func() {
		out.Close()
		child.Kill()
		if t.Failed() {
			t.Logf("%s", &log)
		}
	})
	return func(user string, calls, callers int) (passed int, err error) {
		t.Helper()
		fmt.Fprintln(in, user, calls, callers)
		select {
		case answer := <-answers:
			if message, raised := strings.CutPrefix(answer, "error: "); raised {
				return 0, errors.New(message)
			}
			if _, err := fmt.Sscan(answer, &passed); err != nil {
				t.Fatalf("%q: %v", answer, err)
			}
		case <-child.Ended:
			t.Fatal("the program has ended")
		case <-time.After(patience):
			t.Fatalf("%d calls hang", calls)
		}
		return passed, nil
	}
}
