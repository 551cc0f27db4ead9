package main

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/openclaw/edge/node/config"
)

// The user and the config directory of the systemd unit.
const (
	serviceUser = "openclaw-edge"
	serviceDir  = "/etc/openclaw-edge"
)

// warnIfServiceCannotRead reads the service's config again as its user, because root's check passes
// whatever permissions the files have. It only warns, since a drop-in may choose another user.
func (r *checkReport) warnIfServiceCannotRead(file string) error {
	path, _ := filepath.Abs(file)
	service, _ := user.Lookup(serviceUser)
	if os.Geteuid() != 0 || service == nil || filepath.Dir(path) != serviceDir {
		return nil
	}
	own, err := os.Getgroups()
	if err != nil {
		return err
	}
	uid, _ := strconv.Atoi(service.Uid)
	gid, _ := strconv.Atoi(service.Gid)
	names, _ := service.GroupIds()
	groups := []int{gid}
	for _, name := range names {
		if id, err := strconv.Atoi(name); err == nil {
			groups = append(groups, id)
		}
	}
	ownGID := os.Getegid()
	if syscall.Setgroups(groups) != nil {
		return nil //nolint:nilerr // a container may forbid it
	}
	if syscall.Setegid(gid) == nil && syscall.Seteuid(uid) == nil {
		if _, _, err := config.Read(path); err != nil {
			r.warn(os.Stderr, fmt.Sprintf("%s: warning: root can read these files, but the service cannot, so it would not start:\n%v", file, err))
		}
	}
	return errors.Join(syscall.Seteuid(0), syscall.Setegid(ownGID), syscall.Setgroups(own))
}
