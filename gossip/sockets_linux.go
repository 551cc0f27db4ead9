package gossip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// packetReader returns a function that waits for a packet and reads it. The system call never
// blocks, so Go's scheduler is not told of it. Otherwise each packet that arrives at an idle node
// wakes the runtime's monitor thread, which then polls every 20 µs while the packet is merged.
func packetReader(c *net.UDPConn) func([]byte) (int, netip.AddrPort, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return c.ReadFromUDPAddrPort
	}
	var (
		buf   []byte
		from  [unix.SizeofSockaddrInet6]byte
		n     uintptr
		errno unix.Errno
	)
	recv := func(fd uintptr) (done bool) {
		size := uint32(len(from))
		n, _, errno = unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(buf))), uintptr(len(buf)), 0,
			uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)))
		return errno != unix.EAGAIN
	}
	return func(b []byte) (int, netip.AddrPort, error) {
		buf = b
		if err := raw.Read(recv); err != nil {
			return 0, netip.AddrPort{}, err
		}
		if errno != 0 {
			return 0, netip.AddrPort{}, errno
		}
		return int(n), parseSockaddr(&from), nil
	}
}

// parseSockaddr reads a sockaddr_in or a sockaddr_in6.
func parseSockaddr(b *[unix.SizeofSockaddrInet6]byte) netip.AddrPort {
	port := binary.BigEndian.Uint16(b[2:])
	if binary.NativeEndian.Uint16(b[:]) == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(b[4:])), port)
	}
	addr := netip.AddrFrom16([16]byte(b[8:]))
	if scope := binary.NativeEndian.Uint32(b[24:]); scope != 0 {
		addr = addr.WithZone(strconv.FormatUint(uint64(scope), 10))
	}
	return netip.AddrPortFrom(addr, port)
}

// maxSegment makes TCP's packets no larger than gossip's UDP packets, which fit into IPv6's minimum
// MTU of 1,280 bytes.
const maxSegment = 1200

// limitSegments is a net.Dialer.Control that sets the maximum segment size for both directions. A
// tunnel that drops ICMP loses larger packets silently, and streams would stall where gossip works.
func limitSegments(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, maxSegment) // some sandboxes lack the option, and most links need none
	})
}
