package speed_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/openclaw/edge/testnet/process"
)

// distance carries the IP packets between nodes through TUN devices, and delays them. Unlike a
// relay, it leaves the handshake and the slow start of TCP in effect, and unlike netem, it needs no
// kernel module.
type distance struct {
	devices map[string]*os.File       // by the address of the node
	cut     atomic.Pointer[[2]string] // the source and the destination of packets that are dropped
}

// separate puts a round trip between running nodes, each of which has a network namespace.
func separate(b *testing.B, nodes []*process.Node, roundTrip time.Duration) *distance {
	d, name := &distance{devices: map[string]*os.File{}}, fmt.Sprint("far", os.Getpid())
	run := func(command string) {
		words := strings.Fields(command)
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			b.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	inside := func(n *process.Node) string { return fmt.Sprintf("nsenter -t %d -n ip ", n.PID()) }
	for _, n := range nodes {
		d.devices[n.Machine.Addr] = openTUN(b, name)
		run("ip link set " + name + " netns " + strconv.Itoa(n.PID()))
		run(inside(n) + "link set " + name + " txqueuelen 10000 up")
	}
	for _, device := range d.devices {
		go d.forward(device, roundTrip/2)
	}
	for _, n := range nodes {
		for _, peer := range nodes {
			if peer != n {
				run(inside(n) + "route add " + peer.Machine.Addr + " dev " + name + " src " + n.Machine.Addr)
			}
		}
	}
	return d
}

func openTUN(b *testing.B, name string) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		b.Skip("delaying packets needs /dev/net/tun: ", err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	device := os.NewFile(uintptr(fd), name)
	b.Cleanup(func() { _ = device.Close() })
	if err != nil {
		b.Fatal(err)
	}
	return device
}

// forward delivers the packets of one node in order, until its device is closed.
func (d *distance) forward(from *os.File, delay time.Duration) {
	type packet struct {
		due  time.Time
		to   *os.File
		data []byte
	}
	underWay := make(chan packet, 1<<16)
	defer close(underWay)
	go func() {
		for p := range underWay {
			time.Sleep(time.Until(p.due))
			_, _ = p.to.Write(p.data) // a packet that cannot be written is lost, as on a real network
		}
	}()
	for {
		data := make([]byte, 1500)
		size, err := from.Read(data)
		if err != nil {
			return
		}
		way := [2]string{net.IP(data[12:16]).String(), net.IP(data[16:20]).String()}
		if to, cut := d.devices[way[1]], d.cut.Load(); data[0]>>4 == 4 && to != nil && (cut == nil || *cut != way) {
			underWay <- packet{time.Now().Add(delay), to, data[:size]}
		}
	}
}
