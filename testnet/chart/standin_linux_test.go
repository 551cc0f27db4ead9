package chart

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// standIn replaces the kubelets of five machines and kube-proxy, where the real ones cannot run. It
// gives a pod a network namespace, a read-only root with only the program, its user, volumes,
// environment, readiness probe and preStop delay. It runs only the first container, and never
// restarts it.
type standIn struct {
	*kubernetes
	images    map[string]string // the root directory of each
	sandboxes sync.Map          // *sandbox by pod name
}

// kubectlExec starts a script in front of kubectl. It turns kubectl exec [-i] POD -- COMMAND into a
// call of the script POD.exec.
const kubectlExec = `#!/bin/sh
if [ "$1" = exec ]; then
	if [ "$2" = -i ]; then shift; else exec </dev/null; fi
	pod=$2; shift 3; exec sh $HOME/$pod.exec "$@"
fi`

func startStandIn(k *kubernetes, images map[string]string) *standIn {
	size := core.ResourceList{"cpu": resource.MustParse("4"), "memory": resource.MustParse("8Gi"), "pods": resource.MustParse("9")}
	for i := range 5 {
		name := meta.ObjectMeta{Name: fmt.Sprint("machine-", i), Labels: map[string]string{core.LabelHostname: fmt.Sprint("machine-", i)}}
		_, err := k.api.Nodes().Create(k.Context(), &core.Node{ObjectMeta: name, Status: core.NodeStatus{
			Capacity: size, Allocatable: size, Addresses: []core.NodeAddress{{Type: core.NodeInternalIP, Address: gateway}},
		}}, meta.CreateOptions{})
		k.must(err)
	}

	logs := http.NewServeMux()
	logs.HandleFunc("/containerLogs/default/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(k.dir, r.PathValue("pod")+".log"))
	})
	listener, err := net.Listen("tcp", gateway+":10250")
	k.must(err)
	(&httptest.Server{Listener: listener, Config: &http.Server{Handler: logs}}).StartTLS()

	k.sh(`mkdir bin; printf '%s\nexec %s "$@"\n' "$1" $(command -v kubectl) >bin/kubectl; chmod +x bin/kubectl`, kubectlExec)
	k.Setenv("PATH", k.dir+"/bin:"+os.Getenv("PATH"))

	l := &standIn{kubernetes: k, images: images}
	var running sync.WaitGroup
	k.Cleanup(running.Wait)
	running.Go(func() { l.watch(&running) })
	return l
}

// dial picks a ready pod for each connection, as kube-proxy does.
func (l *standIn) dial(ctx context.Context) (net.Conn, error) {
	var endpoints []string
	for _, s := range l.sandboxes.Range {
		if s.(*sandbox).inService.Load() {
			endpoints = append(endpoints, s.(*sandbox).ip)
		}
	}
	if len(endpoints) == 0 {
		return nil, errors.New("no pod is ready")
	}
	return new(net.Dialer).DialContext(ctx, "tcp", endpoints[rand.N(len(endpoints))]+":8080")
}

// watch starts a sandbox for each scheduled pod, and keeps its copy of the pod current.
func (l *standIn) watch(running *sync.WaitGroup) {
	known := map[string]*sandbox{}
	for ; l.Context().Err() == nil; time.Sleep(250 * time.Millisecond) {
		pods, err := l.api.Pods("default").List(l.Context(), meta.ListOptions{FieldSelector: "spec.nodeName!="})
		if err != nil {
			continue
		}
		for _, pod := range pods.Items {
			id := string(pod.UID)[:8]
			s, isKnown := known[id]
			if !isKnown {
				s = &sandbox{standIn: l, id: id, root: filepath.Join(l.dir, id), ip: fmt.Sprint("10.244.1.", 1+len(known))}
			}
			s.pod.Store(&pod)
			if !isKnown {
				known[id] = s
				running.Go(s.run)
			}
		}
	}
}

// sandbox is a pod on its machine.
type sandbox struct {
	*standIn
	id, root, ip string
	env          []string
	pod          atomic.Pointer[core.Pod]
	inService    atomic.Bool // the pod is ready, and not being deleted
}

func (s *sandbox) run() {
	pod := s.pod.Load()
	code, err := s.runContainer(pod)
	s.sandboxes.CompareAndDelete(pod.Name, s)
	if s.Context().Err() != nil {
		return
	}
	if err != nil || code != 0 && pod.Spec.RestartPolicy == core.RestartPolicyAlways {
		s.Errorf("%s: exit code %d: %v", pod.Name, code, err)
	}
	phase := core.PodSucceeded
	if code != 0 {
		phase = core.PodFailed
	}
	s.report(phase, false, fmt.Sprintf(`"terminated": {"exitCode": %d}`, code))
	for s.pod.Load().DeletionTimestamp == nil && s.Context().Err() == nil {
		time.Sleep(250 * time.Millisecond)
	}
	now := meta.DeleteOptions{GracePeriodSeconds: new(int64(0)), Preconditions: &meta.Preconditions{UID: &pod.UID}}
	_ = s.api.Pods("default").Delete(s.Context(), pod.Name, now) // a pod that has ended is deleted without us
}

func (s *sandbox) runContainer(pod *core.Pod) (code int, err error) {
	for reason := s.obstacle(pod); reason != ""; reason = s.obstacle(pod) {
		if s.pod.Load().DeletionTimestamp != nil || s.Context().Err() != nil {
			return 0, nil
		}
		s.report(core.PodPending, false, fmt.Sprintf(`"waiting": {"reason": %q}`, reason))
		time.Sleep(time.Second)
	}
	if err := errors.Join(s.prepare(pod), s.readEnvironment(pod), s.mountVolumes(pod), s.projectConfig(pod)); err != nil {
		return 0, err
	}
	log, err := os.OpenFile(filepath.Join(s.dir, pod.Name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	script := filepath.Join(s.dir, pod.Name+".exec")
	if err := os.WriteFile(script, fmt.Appendf(nil, `exec '%s' "$@"`, strings.Join(s.enter().Args, "' '")), 0o600); err != nil {
		return 0, err
	}
	defer os.Remove(script)
	container := pod.Spec.Containers[0]
	cmd := s.enter(append([]string{"/usr/bin/openclaw-edge"}, container.Args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	s.sandboxes.Store(pod.Name, s)
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()

	for failures := 1000; s.pod.Load().DeletionTimestamp == nil; {
		select {
		case <-ended:
			return cmd.ProcessState.ExitCode(), nil
		case <-time.After(time.Second):
		}
		probe := container.ReadinessProbe
		if probe == nil {
			continue
		}
		failures++
		if s.enter(probe.Exec.Command...).Run() == nil {
			failures = 0
		}
		s.report(core.PodRunning, failures < int(probe.FailureThreshold), `"running": {"startedAt": "2000-01-01T00:00:00Z"}`)
		_ = s.projectConfig(pod) // an uninstall deletes the ConfigMap
	}
	s.inService.Store(false)
	if container.Lifecycle != nil {
		time.Sleep(time.Duration(container.Lifecycle.PreStop.Sleep.Seconds) * time.Second)
	}
	err = cmd.Process.Signal(syscall.SIGTERM)
	<-ended
	_, unplugged := s.try("ip link del $1; ip netns del $1", "v"+s.id)
	return cmd.ProcessState.ExitCode(), errors.Join(err, unplugged)
}

// enter returns a command that runs in the container.
func (s *sandbox) enter(words ...string) *exec.Cmd {
	user := s.pod.Load().Spec.SecurityContext
	enter := []string{"nsenter", "--net=/run/netns/v" + s.id, "/usr/sbin/chroot", fmt.Sprintf("--userspec=+%d:+%d", *user.RunAsUser, *user.RunAsGroup), s.root}
	return exec.CommandContext(s.Context(), "env", slices.Concat([]string{"-i"}, s.env, enter, words)...)
}

// obstacle returns the reason that a kubelet gives for a container that cannot start, or nothing.
func (s *sandbox) obstacle(pod *core.Pod) string {
	container := pod.Spec.Containers[0]
	_, err := s.secret(container)
	memory := container.Resources.Limits.Memory().Value()
	switch {
	case s.images[container.Image] == "":
		return "ImagePullBackOff"
	case err != nil:
		return "CreateContainerConfigError"
	case memory > 0 && memory < 16<<20:
		return "CrashLoopBackOff"
	}
	return ""
}

func (s *sandbox) prepare(pod *core.Pod) error {
	_, err := s.try(`ip netns add $1; ip link add $1 type veth peer name eth0 netns $1; ip link set $1 master pods up
		ip -n $1 link set lo up; ip -n $1 addr add $2/16 dev eth0; ip -n $1 link set eth0 up
		cp -al $4 $3; cd $3; mkdir -p etc/openclaw-edge
		echo 127.0.0.1 localhost >etc/hosts
		printf 'nameserver %s\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' $5 >etc/resolv.conf`,
		"v"+s.id, s.ip, s.root, s.images[pod.Spec.Containers[0].Image], gateway)
	return err
}

// secret returns the variables that a container takes from its Secret.
func (s *sandbox) secret(container core.Container) (map[string][]byte, error) {
	source := container.EnvFrom[0].SecretRef
	secret, err := s.api.Secrets("default").Get(s.Context(), source.Name, meta.GetOptions{})
	if source.Optional != nil && *source.Optional {
		err = nil
	}
	return secret.Data, err
}

func (s *sandbox) readEnvironment(pod *core.Pod) error {
	s.env = slices.Clone(imageEnvironment)
	container := pod.Spec.Containers[0]
	secret, err := s.secret(container)
	for name, value := range secret {
		s.env = append(s.env, name+"="+string(value))
	}
	fields := map[string]string{"metadata.name": pod.Name, "status.podIP": s.ip}
	var references []string
	for _, e := range container.Env {
		value := strings.NewReplacer(references...).Replace(e.Value)
		if e.ValueFrom != nil {
			value = fields[e.ValueFrom.FieldRef.FieldPath]
		}
		references = append(references, "$("+e.Name+")", value)
		s.env = append(s.env, e.Name+"="+value)
	}
	return err
}

func (s *sandbox) mountVolumes(pod *core.Pod) error {
	for _, volume := range pod.Spec.Volumes {
		if source := volume.PersistentVolumeClaim; source != nil {
			claim, err := s.api.PersistentVolumeClaims("default").Get(s.Context(), source.ClaimName, meta.GetOptions{})
			if err != nil {
				return err
			}
			_, err = s.try("install -d -m 2770 -g $1 $2; mount --bind $2 $3/var/lib/openclaw-edge",
				fmt.Sprint(*pod.Spec.SecurityContext.FSGroup), claim.Spec.VolumeName, s.root)
			return err
		}
	}
	return nil
}

// projectConfig copies the ConfigMap and the Secret of the volume config into the pod.
func (s *sandbox) projectConfig(pod *core.Pod) error {
	files := map[string][]byte{}
	for _, volume := range pod.Spec.Volumes {
		if volume.Name != "config" {
			continue
		}
		config, err := s.api.ConfigMaps("default").Get(s.Context(), volume.Projected.Sources[0].ConfigMap.Name, meta.GetOptions{})
		if err != nil {
			return err
		}
		for _, source := range volume.Projected.Sources[1:] {
			secret, err := s.api.Secrets("default").Get(s.Context(), source.Secret.Name, meta.GetOptions{})
			if err != nil {
				return err
			}
			files = secret.Data
		}
		files["edge.yaml"] = []byte(config.Data["edge.yaml"])
	}
	var err error
	for name, text := range files {
		next, group := filepath.Join(s.root, "next"), int(*pod.Spec.SecurityContext.FSGroup)
		err = errors.Join(err, os.WriteFile(next, text, 0o440), os.Chown(next, 0, group), os.Rename(next, filepath.Join(s.root, "etc/openclaw-edge", name)))
	}
	return err
}

// report sets the pod's status. state is the field of the container's state, in JSON.
func (s *sandbox) report(phase core.PodPhase, ready bool, state string) {
	s.inService.Store(ready)
	status := map[bool]string{true: "True", false: "False"}[ready]
	patch := fmt.Sprintf(`{"status": {"phase": %q, "podIP": %q, "podIPs": [{"ip": %[2]q}],
		"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": "2000-01-01T00:00:00Z"}],
		"containerStatuses": [{"name": %q, "ready": %t, "state": {%s}}]}}`, phase, s.ip, status, s.pod.Load().Spec.Containers[0].Name, ready, state)
	_, err := s.api.Pods("default").Patch(s.Context(), s.pod.Load().Name, "application/merge-patch+json", []byte(patch), meta.PatchOptions{}, "status")
	if err != nil && s.Context().Err() == nil {
		s.Log(err)
	}
}
