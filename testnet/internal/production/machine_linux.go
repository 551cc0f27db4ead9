package production

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// machine is a set of namespaces.
type machine struct {
	addr   netip.Addr
	region int
	pid    int                // of its first process, whose end ends all others
	device io.ReadWriteCloser // the other side of its eth0, which carries IP packets
}

// bootRegions boots the named machines, and connects them.
func (c *Cluster) bootRegions(roundTrip time.Duration, regions ...[]string) {
	hosts := "127.0.0.1 localhost\n"
	addr := netip.MustParseAddr("10.77.0.0")
	for region, names := range regions {
		for _, name := range names {
			addr = addr.Next()
			c.machines[name] = &machine{addr: addr, region: region}
			hosts += fmt.Sprintln(addr, name)
		}
	}
	c.must(os.WriteFile(filepath.Join(c.Dir, "hosts"), []byte(hosts), 0o644))
	for name, m := range c.machines {
		c.boot(name, m)
	}
	c.t.Cleanup(c.network.start(c.machines, roundTrip/2))
}

func (c *Cluster) boot(name string, m *machine) {
	var log program.Output
	cmd := c.command("bash", "bin/boot", name, m.addr.String())
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS}
	child, err := program.Run(cmd)
	if errors.Is(err, os.ErrPermission) {
		tier.Missing(c.t, "namespaces need root: %v", err)
	}
	c.must(err)
	c.t.Cleanup(child.Kill)
	m.pid = cmd.Process.Pid
	c.must(os.WriteFile(filepath.Join(c.Dir, name+".pid"), fmt.Append(nil, m.pid), 0o600))
	c.Eventually(func() error {
		select {
		case <-child.Ended:
			tier.Missing(c.t, "a machine needs mounts and /dev/net/tun: %s", &log)
		default:
		}
		_, err := os.Stat(filepath.Join(c.Dir, name, "run/booted"))
		return err
	})
	m.device, err = enter(m, openDevice)
	c.must(err)
}

// openDevice attaches to the TUN device eth0 of the thread's network namespace.
func openDevice() (*os.File, error) {
	request, err := unix.NewIfreq("eth0")
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "eth0"), nil
}

// enter calls open in a machine's network namespace. A socket or device that it opens stays there.
func enter[T any](m *machine, open func() (T, error)) (opened T, err error) {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", m.pid))
	if err != nil {
		return opened, err
	}
	defer namespace.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			opened, err = open()
		}
	}()
	<-done
	return opened, err
}

// Machines returns the names of all machines.
func (c *Cluster) Machines() []string { return slices.Sorted(maps.Keys(c.machines)) }

// Addr returns a machine's IP address.
func (c *Cluster) Addr(host string) string { return c.machines[host].addr.String() }

// Dial opens a TCP connection from a machine to an address, which has an IP address or a machine's
// name. The connection comes from the address local, which may be "".
func (c *Cluster) Dial(ctx context.Context, host, local, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if c.machines[name] != nil {
		name = c.Addr(name)
	}
	to, err := netip.ParseAddrPort(net.JoinHostPort(name, port)) // a lookup would leave the thread, and so the machine
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(local)}}
	return enter(c.machines[host], func() (net.Conn, error) { return dialer.DialContext(ctx, "tcp", to.String()) })
}

// Serve runs an HTTP server of the test on a machine, until the test ends.
func (c *Cluster) Serve(host, address string, handler http.Handler) {
	c.t.Helper()
	l, err := enter(c.machines[host], func() (net.Listener, error) { return new(net.ListenConfig).Listen(c.t.Context(), "tcp4", address) })
	c.must(err)
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }()
	c.t.Cleanup(func() { c.must(server.Close()) })
}
