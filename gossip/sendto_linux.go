package gossip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sendTo sends a packet with a raw system call. An ordinary call would notify Go's scheduler, which
// wakes the runtime's monitor thread on an idle node; see packetReader.
func sendTo(c *net.UDPConn, b []byte, to netip.AddrPort) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var addr [unix.SizeofSockaddrInet6]byte
	binary.BigEndian.PutUint16(addr[2:], to.Port())
	switch ip := to.Addr(); {
	case len(c.LocalAddr().(*net.UDPAddr).IP) == net.IPv6len && ip.Zone() == "": // a dual-stack socket also reaches IPv4 hosts through mapped addresses
		binary.NativeEndian.PutUint16(addr[:], unix.AF_INET6)
		*(*[16]byte)(addr[8:]) = ip.As16()
	case ip.Is4():
		binary.NativeEndian.PutUint16(addr[:], unix.AF_INET)
		*(*[4]byte)(addr[4:]) = ip.As4()
	default:
		_, err = c.WriteToUDPAddrPort(b, to)
		return err
	}
	var errno unix.Errno
	err = raw.Write(func(fd uintptr) (done bool) {
		_, _, errno = unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0,
			uintptr(unsafe.Pointer(&addr)), uintptr(len(addr)))
		return errno != unix.EAGAIN
	})
	if err == nil && errno != 0 {
		err = os.NewSyscallError("sendto", errno)
	}
	if err != nil { // memberlist uses this error type to distinguish a failed link from a local error
		return &net.OpError{Op: "write", Net: "udp", Source: c.LocalAddr(), Addr: net.UDPAddrFromAddrPort(to), Err: err}
	}
	return nil
}

// isHalfFull reports whether unsent packets use at least half of a socket's send buffer.
func isHalfFull(c *net.UDPConn) (full bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // it fails only for a closed socket, which the send reports
		queued, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		size, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF)
		full = err == nil && queued >= size/2
	})
	return full
}
