package memory

import (
	"errors"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// fromMemoryHigh returns a source that reports the lowest memory.high of this process's cgroup and
// its ancestors. Above that, cgroup v2 throttles the process. Package memlimit reads only
// memory.max. root is the root of the file system.
func fromMemoryHigh(root fs.FS) memlimit.Provider {
	return func() (uint64, error) {
		mount, group, err := findCgroup(root)
		if err != nil {
			return 0, err
		}
		if _, err := fs.Stat(root, path.Join(mount, group)); err != nil {
			return 0, err
		}
		limit := uint64(math.MaxUint64)
		for ; ; group = path.Dir(group) {
			bytes, err := readCgroupLimit(root, path.Join(mount, group, "memory.high"))
			limit = min(limit, bytes)
			if err != nil || group == "/" {
				return limit, err
			}
		}
	}
}

// readCgroupLimit returns math.MaxUint64 if there is no limit. A cgroup without the memory
// controller lacks the file.
func readCgroupLimit(root fs.FS, file string) (uint64, error) {
	content, err := fs.ReadFile(root, file)
	text := strings.TrimSpace(string(content))
	switch {
	case errors.Is(err, fs.ErrNotExist) || text == "max":
		return math.MaxUint64, nil
	case err != nil:
		return 0, err
	}
	return strconv.ParseUint(text, 10, 64)
}

var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// findCgroup returns the mount of cgroup v2 that shows most ancestors of this process's cgroup, and
// that cgroup's absolute path within the mount.
func findCgroup(root fs.FS) (mount, group string, err error) {
	groups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return "", "", err
	}
	_, own, isV2 := strings.Cut("\n"+string(groups), "\n0::")
	if !isV2 {
		return "", "", memlimit.ErrNoCgroup
	}
	own, _, _ = strings.Cut(own, "\n")
	mounts, err := fs.ReadFile(root, "proc/self/mountinfo")
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(mounts)) {
		before, _, isCgroup := strings.Cut(line, " - cgroup2 ")
		fields := strings.Fields(before) // ID, parent, device, root, mount point, options
		if !isCgroup || len(fields) < 5 {
			continue
		}
		top := strings.TrimSuffix(unescapeMount.Replace(fields[3]), "/")
		below, isShown := strings.CutPrefix(own+"/", top+"/")
		below = path.Clean("/" + below)
		if isShown && len(below) > len(group) {
			mount, group = path.Join(".", unescapeMount.Replace(fields[4])), below
		}
	}
	if mount == "" {
		return "", "", memlimit.ErrNoCgroup
	}
	return mount, group, nil
}
