#!/bin/bash
# Runs in the guest of TestTheDebUnderSystemd, at each of its two boots. /test/1 and /test/2 have the releases v1.0.1 and v1.0.2.
set -eEu
trap 'echo "guest: line $LINENO failed: $BASH_COMMAND"; journalctl -n 40 -u openclaw-edge; systemctl poweroff' ERR
export PATH=/usr/sbin:/usr/bin SYSTEMD_PAGER=
etc=/etc/openclaw-edge dropins=/etc/systemd/system/openclaw-edge.service.d

step() { echo "guest: $SECONDS s: $*"; }
fails() { ! "$@"; }
dpkg() { command dpkg "$@" >/dev/null; }
show() { systemctl show --value --property="$1" openclaw-edge; }
logged() { journalctl -u openclaw-edge | grep -- "$1"; }
eventually() {
	for _ in $(seq 100); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 3
	done
	"$@"
}

# configure FILE FIELD writes a config that needs the environment file. It is valid if FIELD is capacity.
configure() {
	echo "{api: {token_env: SECRET}, limits: [{name: quota, key: {header: Org}, $2: 100, window: lifetime}]}" >"$etc/$1"
	chmod 640 "$etc/$1"
}

# serves N checks that release N runs and has counted all earlier takes, and takes once more.
serves() {
	test "$("/proc/$(show MainPID)/exe" version | cut -d+ -f1)" = "openclaw-edge v1.0.$1"
	eventually openclaw-edge health --ready
	echo >>/test/takes
	openclaw-edge take quota alice -o json | grep -E "\"remaining\": ?$((100 - $(wc -l </test/takes)))\b"
}

if [ ! -e /test/takes ]; then
	step an installation starts nothing
	dpkg -i /test/1/*.deb
	test "$(show ActiveState)" = inactive
	configure edge.yaml capacity
	(umask 077 && echo SECRET=0123456789abcdef0123456789abcdef >$etc/environment)
	mkdir $dropins
	printf '[Service]\nWatchdogSec=45s\n' >$dropins/slow.conf # an emulated CPU can stall; this is still shorter than the wait for DNS
	printf '[Unit]\nStartLimitIntervalSec=1h\nStartLimitBurst=1\n' >$dropins/limit.conf
	systemctl enable --now openclaw-edge
	serves 1

	step a reload rejects a typo and a file that only root can read
	configure edge.yaml capacty
	fails systemctl reload openclaw-edge
	configure edge.yaml capacity
	chmod 600 $etc/edge.yaml
	fails systemctl reload openclaw-edge
	chmod 640 $etc/edge.yaml
	systemctl reload openclaw-edge
	eventually logged 'cause="systemctl reload"'
	test "$(stat -c %U /var/log/openclaw)" = openclaw-edge
	exec systemctl reboot
fi

step the service is back after a reboot
eventually systemctl is-active openclaw-edge
serves 1

step an upgrade restarts the service, which is at its start limit
dpkg -i /test/2/*.deb
serves 2

step a node that waits for DNS ignores SIGHUP and stops cleanly
echo OPENCLAW_ADVERTISE=edge-1.example:7946 >>$etc/environment
configure other.yaml capacity
rm $dropins/limit.conf
printf '[Service]\nExecStart=\nExecStart=/usr/bin/openclaw-edge --config=%s --data-dir /var/lib/openclaw-edge\n' $etc/other.yaml >$dropins/other.conf
systemctl daemon-reload
systemctl restart --no-block openclaw-edge
eventually logged 'cannot resolve'
kill -HUP "$(show MainPID)"
systemctl stop openclaw-edge
test "$(show Result) $(show ExecMainStatus)" = "success 0"

step the unit restarts a node that has given up on DNS
systemctl start --no-block openclaw-edge
eventually logged 'not resolved within 60 s'
echo 127.0.0.1 edge-1.example >>/etc/hosts
eventually systemctl is-active openclaw-edge

step an upgrade changes nothing if the config, which a drop-in selects, is bad
configure other.yaml capacty
pid=$(show MainPID)
dpkg -i /test/1/*.deb 2>&1 | grep capacty
test "$(show MainPID) $(openclaw-edge version | cut -d+ -f1)" = "$pid openclaw-edge v1.0.2"
serves 2

step the service stays enabled until a purge
dpkg -r openclaw-edge
test -L /etc/systemd/system/multi-user.target.wants/openclaw-edge.service
dpkg -P openclaw-edge
test ! -L /etc/systemd/system/multi-user.target.wants/openclaw-edge.service

step passed
systemctl poweroff
