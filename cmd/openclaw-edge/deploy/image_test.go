package deploy_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/tier"
)

// The Containerfile builds a small image, and a node runs in it without any privileges.
func TestTheImageRunsANode(t *testing.T) {
	tier.Full(t)
	c := newContainers(t)
	c.build("v1.2.3")

	t.Cleanup(func() { c.podman("rm", "--force", "--ignore", "--volumes", "edge") }) // also removes its volumes
	began := time.Now()
	c.podman("run", "--detach", "--name=edge", "--network=none", "--read-only", "--cap-drop=all", "--security-opt=no-new-privileges",
		"--ulimit=nofile=1024:1024", "--ulimit=nproc=4096:4096", // podman's default limits are higher than some machines allow
		"edge")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.podman("logs", "edge"))
		}
	})
	// Call 127.0.0.2 to check that the node listens on all addresses, and not only on 127.0.0.1.
	pid := c.podman("inspect", "--format={{.State.Pid}}", "edge")
	took := c.run("nsenter", "--net", "--target", pid, "curl", "-sS", "--retry", "30", "--retry-connrefused", "--retry-delay", "1",
		"-X", "POST", "http://127.0.0.2:8080/v1/take/per-user/alice")
	t.Logf("a take is answered %v after podman run", time.Since(began).Round(time.Millisecond))
	if !strings.Contains(took, `"allowed":true`) {
		t.Errorf("a take: %s", took)
	}
	if got := c.podman("exec", "edge", "openclaw-edge", "version"); got != "openclaw-edge v1.2.3+0123456789ab" {
		t.Errorf("version: %s", got)
	}
	c.podman("exec", "edge", "openclaw-edge", "health", "--ready")
	files := "/proc/" + pid + "/root"
	wantNotices(t, files+"/usr/bin/openclaw-edge", files+noticesFile)
	c.run("test", "-s", files+filepath.Dir(noticesFile)+"/ca-certificates.txt")

	c.podman("stop", "--time=20", "edge")
	if got := c.podman("inspect", "--format={{.State.ExitCode}} {{.Config.User}}", "edge"); got != "0 65532:65532" {
		t.Errorf("exit code and user: %s, want 0 65532:65532", got)
	}
	if size := c.compressed(); size > 15e6 {
		t.Errorf("the image has %d bytes when compressed, more than 15 MB", size)
	} else {
		t.Logf("%.1f MB compressed", float64(size)/1e6)
	}
}

// containers runs podman and buildah with a temporary storage directory, so that the machine's images and containers are not affected.
type containers struct {
	*testing.T
	dir string
}

func newContainers(t *testing.T) *containers {
	tier.Integration(t)
	if os.Getuid() != 0 {
		tier.Missing(t, "it needs root, to run containers")
	}
	for _, tool := range []string{"buildah", "podman", "runc", "nsenter", "curl"} {
		tier.Tool(t, tool)
	}
	return &containers{t, t.TempDir()}
}

// run runs a program, and returns its trimmed standard output.
func (c *containers) run(name string, args ...string) string {
	c.Helper()
	var log strings.Builder
	cmd := exec.Command(name, args...)
	cmd.Stderr = &log
	cmd.Env = append(os.Environ(), "TMPDIR="+c.dir) // else buildah leaves its cache in /var/tmp
	out, err := cmd.Output()
	if log.Len() > 0 {
		c.Log(log.String())
	}
	if err != nil {
		c.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

func (c *containers) storage() []string {
	return []string{"--root=" + c.dir + "/root", "--runroot=" + c.dir + "/run", "--storage-driver=vfs"} // the vfs driver needs no mounts
}

func (c *containers) podman(args ...string) string {
	c.Helper()
	return c.run("podman", append(append(c.storage(), "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=file"), args...)...)
}

func (c *containers) buildah(args ...string) string {
	c.Helper()
	return c.run("buildah", append([]string{args[0]}, append(c.storage(), args[1:]...)...)...)
}

// build builds the image from the Containerfile. To avoid needing a registry, it replaces the official Go image with an empty one, into which it
// mounts this machine's programs, Go toolchain and Go caches.
func (c *containers) build(version string) {
	c.Helper()
	base := c.dir + "/golang"
	err := errors.Join(os.MkdirAll(base+"/etc/ssl/certs", 0o755), os.Mkdir(base+"/tmp", 0o755), os.Mkdir(base+"/usr", 0o755),
		os.Symlink("usr/bin", base+"/bin"), os.Symlink("usr/lib", base+"/lib"), os.Symlink("usr/lib64", base+"/lib64"),
		os.WriteFile(base+"/etc/ssl/certs/ca-certificates.crt", nil, 0o644),
		os.WriteFile(base+"/Containerfile", []byte("FROM scratch\nCOPY . /\n"+
			"ENV PATH=/go/root/bin:/usr/bin GOCACHE=/go/cache GOMODCACHE=/go/mod GOPROXY=off\n"), 0o644))
	if err != nil {
		c.Fatal(err)
	}
	c.buildah("bud", "--tag=golang", base)

	dirs := strings.Fields(c.run("go", "env", "GOROOT", "GOCACHE", "GOMODCACHE"))
	c.buildah("bud", "--isolation=chroot", "--tag=edge", "--build-arg=GO_IMAGE=localhost/golang", "--build-arg=VERSION="+version,
		"--build-arg=COMMIT=0123456789abcdef",
		"--volume=/usr:/usr:ro", "--volume="+dirs[0]+":/go/root:ro", "--volume="+dirs[1]+":/go/cache", "--volume="+dirs[2]+":/go/mod:ro",
		"--file=Containerfile", root)
}

// compressed returns the compressed size of the image in bytes, as a registry would store it.
func (c *containers) compressed() (size int64) {
	c.Helper()
	c.buildah("push", "edge", "oci:"+c.dir+"/oci")
	err := filepath.WalkDir(c.dir+"/oci/blobs", func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		size += info.Size()
		return err
	})
	if err != nil {
		c.Fatal(err)
	}
	return size
}
