package chart

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
)

const (
	gateway      = "10.244.0.1" // the address of the bridge between the pods, where CoreDNS and the kubelet listen
	isolatedFlag = "TESTNET_ISOLATED"
)

// isolate runs the calling test again in new network, mount and PID namespaces, which end with it. It reports whether the caller is that run.
func isolate(t *testing.T) bool {
	t.Helper()
	if os.Getenv(isolatedFlag) != "" {
		return true
	}
	if testing.Short() {
		t.Skip("it starts Kubernetes; run bash testnet/test.sh full, or leave out -short")
	}
	for _, tool := range strings.Fields("etcd kube-apiserver kube-controller-manager kube-scheduler coredns kubectl helm ip nsenter chroot") {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("optional: %s is not installed", tool)
		}
	}
	if exec.Command("unshare", "-nmpf", "true").Run() != nil {
		t.Skip("optional: namespaces need root")
	}
	child := exec.CommandContext(t.Context(), "unshare", "-nmpf", "--mount-proc", "--kill-child", os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
	child.Env = append(os.Environ(), isolatedFlag+"=1", "TESTNET_BINARIES="+filepath.Dir(binary), "TMPDIR="+t.TempDir())
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := child.CombinedOutput()
	t.Log(strings.NewReplacer("=== ", "", "--- ", "").Replace(string(out))) // so that tools do not take these for tests
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// kubernetes is a real control plane with CoreDNS, and a stand-in for the kubelet. Its namespace default enforces the Pod Security level
// restricted, and a ResourceQuota.
type kubernetes struct {
	*testing.T
	dir     string // is not removed by the test itself, because it has mounts
	api     *corev1.CoreV1Client
	kubelet *kubelet
}

// startKubernetes needs a test that isolate has started. images maps the name of each image to its program.
func startKubernetes(t *testing.T, images map[string]string) *kubernetes {
	t.Helper()
	k, token := &kubernetes{T: t, dir: os.TempDir()}, rand.Text()
	t.Setenv("KUBECONFIG", k.dir+"/kubeconfig")
	t.Setenv("HOME", k.dir)
	k.sh(`mount -t tmpfs none /run; ip link set lo up
		ip link add pods address 02:00:00:00:00:01 type bridge; ip addr add $1/16 dev pods; ip link set pods up
		openssl ecparam -name prime256v1 -genkey -noout -out api.key
		openssl req -new -x509 -key api.key -subj /CN=api -addext subjectAltName=IP:127.0.0.1 -out api.crt
		echo $2,admin,admin,system:masters >tokens.csv
		kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority api.crt
		kubectl config set-credentials test --token $2
		kubectl config set-context test --cluster test --user test; kubectl config use-context test
		printf '. {\n bind %s\n kubernetes cluster.local {\n  kubeconfig kubeconfig test\n  ttl 30\n }\n cache 30\n}\n' $1 >Corefile`, gateway, token)

	k.daemon("etcd --data-dir /run/etcd")
	k.daemon(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address ` + gateway + `
		--token-auth-file tokens.csv --tls-cert-file api.crt --tls-private-key-file api.key --service-cluster-ip-range 10.96.0.0/16
		--service-account-issuer https://test --service-account-key-file api.key --service-account-signing-key-file api.key
		--disable-admission-plugins TaintNodesByCondition --kubelet-preferred-address-types InternalIP`)
	var err error
	k.api, err = corev1.NewForConfig(&rest.Config{
		Host: "https://127.0.0.1:6443", BearerToken: token, QPS: -1, TLSClientConfig: rest.TLSClientConfig{CAFile: k.dir + "/api.crt"},
	})
	if err != nil {
		t.Fatal(err)
	}
	k.eventually("the API server is ready", func() error { return k.api.RESTClient().Get().AbsPath("/readyz").Do(t.Context()).Error() })
	k.daemon("kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --controllers *,-node-lifecycle-controller")
	k.daemon("kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0")
	k.daemon("coredns") // as with kubeadm's settings, it remembers missing names for 30 s
	k.eventually("the controllers run", func() error {
		_, err := k.api.ServiceAccounts("default").Get(t.Context(), "default", meta.GetOptions{})
		return err
	})
	k.sh(`kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
		kubectl create quota all --hard requests.cpu=600m,requests.memory=1536Mi`)
	k.kubelet = startKubelet(k, images)
	return k
}

// daemon starts a program that ends with the PID namespace.
func (k *kubernetes) daemon(line string) {
	words := strings.Fields(line)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = k.dir
	k.must(cmd.Start())
}

func (k *kubernetes) must(err error) {
	k.Helper()
	if err != nil {
		k.Fatal(err)
	}
}

// try runs a shell script in the cluster's directory.
func (k *kubernetes) try(script string, args ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = k.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s", script, args, err, out)
	}
	return string(out), err
}

func (k *kubernetes) sh(script string, args ...string) string {
	k.Helper()
	out, err := k.try(script, args...)
	k.must(err)
	return out
}

func (k *kubernetes) eventually(what string, attempt func() error) {
	k.Helper()
	ctx, cancel := context.WithTimeout(k.Context(), 4*time.Minute)
	defer cancel()
	for err := attempt(); err != nil; err = attempt() {
		if ctx.Err() != nil {
			k.Fatalf("waiting until %s: %v", what, err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}
