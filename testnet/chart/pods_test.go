package chart

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

// pod is a pod as a process: this machine plays kubelet, with an address of 127/8 for each.
type pod struct {
	container core.Container
	env       []string
	inside    *strings.Replacer // from paths of the container to those here
}

// start runs what the StatefulSet says. files are those of the Secret that the chart calls files.
func start(t *testing.T, o objects, files map[string]string, i int, ips []string) *pod {
	t.Helper()
	p := &pod{container: o.set().Spec.Template.Spec.Containers[0]}
	root, paths := t.TempDir(), []string{p.container.LivenessProbe.Exec.Command[0], binary, "localhost", ips[i]}
	for _, mount := range p.container.VolumeMounts {
		dir := filepath.Join(root, mount.MountPath)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if mount.Name == "config" {
			maps.Copy(files, o.config().Data)
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		paths = append(paths, mount.MountPath, dir)
	}
	p.inside = strings.NewReplacer(paths...)

	fields := map[string]string{"metadata.name": fmt.Sprint(o.set().Name, "-", i), "status.podIP": ips[i]}
	// What the image says, and DNS.
	p.env = []string{"OPENCLAW_HTTP=" + ips[i] + ":8080", "OPENCLAW_GRPC=" + ips[i] + ":8081", "OPENCLAW_ADDR=" + ips[i] + ":8080",
		"OPENCLAW_JOIN=" + strings.Join(ips, ":7946,") + ":7946"}
	for name, value := range o.secret().Data {
		p.env = append(p.env, name+"="+string(value))
	}
	for _, v := range variables(p.container, fields) {
		p.env = append(p.env, p.inside.Replace(v))
	}

	node := p.command(paths[0])
	node.Stderr = t.Output()
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		node.Process.Signal(syscall.SIGTERM)
		if err := node.Wait(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// variables returns a container's env as a kubelet expands it. fields are those of its pod.
func variables(c core.Container, fields map[string]string) (env []string) {
	var known []string
	for _, e := range c.Env {
		value := strings.NewReplacer(known...).Replace(e.Value)
		if e.ValueFrom != nil {
			value = fields[e.ValueFrom.FieldRef.FieldPath]
		}
		known = append(known, "$("+e.Name+")", value)
		env = append(env, e.Name+"="+value)
	}
	return env
}

// certificate is one for the Service's name, and its own authority.
func certificate(t *testing.T) map[string]string {
	t.Helper()
	c := x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	c.DNSNames = []string{"openclaw-edge"}
	public, private, _ := ed25519.GenerateKey(nil)
	cert, err := x509.CreateCertificate(rand.Reader, &c, &c, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return map[string]string{"tls.crt": text("CERTIFICATE", cert), "tls.key": text("PRIVATE KEY", key)}
}

func (p *pod) command(words ...string) *exec.Cmd {
	c := exec.Command(p.inside.Replace(words[0]), words[1:]...)
	c.Env = p.env
	return c
}

// The pods of the chart find each other. Their probes say so.
func TestPodsFormACluster(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8, which only Linux has by default")
	}
	t.Run("as it is", func(t *testing.T) { formCluster(t, "") })
	t.Run("with TLS for all", func(t *testing.T) {
		formCluster(t, "{files: edge-tls, prometheus: {monitor: true}, config: {tls: {cert: tls.crt, key: tls.key, client_ca: tls.crt}}}")
	})
}

func formCluster(t *testing.T, values string) {
	o := install(t, read(t, values), nil)
	var ips []string
	for i := range *o.set().Spec.Replicas {
		ips = append(ips, fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()>>8%250, os.Getpid()%256, 1+i))
	}
	files := certificate(t)
	var pods []*pod
	for i := range ips {
		pods = append(pods, start(t, o, files, i, ips))
	}
	for i, p := range pods {
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
			ready, err := p.command(p.container.ReadinessProbe.Exec.Command...).CombinedOutput()
			members, _ := p.command(binary, "members").CombinedOutput()
			if err == nil && strings.Contains(string(members), "reaches 3 of 3") {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("pod %d: %s%s", i, ready, members)
			}
		}
		if out, err := p.command(p.container.LivenessProbe.Exec.Command...).CombinedOutput(); err != nil {
			t.Errorf("pod %d: %v: %s", i, err, out)
		}
	}
}
