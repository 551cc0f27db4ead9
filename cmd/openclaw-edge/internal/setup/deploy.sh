#!/bin/sh
# Makes the machines run the files of this directory. It changes none until all have accepted them,
# then one at a time, and stops at the first failure. openclaw-edge init writes this script. It is
# safe to repeat.
#
#   deploy.sh [--check] [--user NAME] [--skip HOST]... [--no-stop] [--overwrite | --force]
#
#   --check       only check the files, and show their effect on the limits and their data
#   --user NAME   log in as this user instead of root, and use sudo, which must ask for no password
#   --skip HOST   leave a machine as it is
#   --no-stop     keep removed nodes running, for callers that still use them
#   --overwrite   also replace files that were edited on a machine
#   --force       override every check, also those that protect the majority and the data
set -eu
nodes=@NODES@
removed=@REMOVED@
monitor=@MONITOR@
digests=@DIGESTS@

fail() {
	echo "deploy.sh: $1" >&2
	exit 1
}
has() { printf '%s\n' $1 | grep -qxF -- "$2"; }
remote() {
	login=$user@$1
	shift
	ssh $shared "$login" $sudo "$@" </dev/null
}
# run HOST ACTION [SUBDIRECTORY TARGET RSYNC_FLAG]
run() {
	staging=${4-/etc/openclaw-edge}/.new
	case $1 in *:*) address="[$1]" ;; *) address=$1 ;; esac
	rsync -cL ${5-} ${sudo:+"--rsync-path=sudo rsync"} "./${3-$1}"/* "$user@$address:$staging/" </dev/null ||
		fail "cannot copy to $1. Correct that, and run it again. To go on without that machine, add --skip $1"
	remote "$1" sh "$staging/install.sh" "$2" $override
}
apply() {
	echo "== $1"
	run "$@" || fail "stopped at $1. Correct that, and run it again"
}
without() { for host in $2; do has "$1" "$host" || echo "$host"; done; }
checksum() { if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi; }

user=root sudo= skipped= override= stops=yes applies=yes
while [ $# -gt 0 ]; do
	case $1 in
	--user=* | --skip=*)
		flag=$1
		shift
		set -- "${flag%%=*}" "${flag#*=}" "$@"
		continue
		;;
	--user | --skip)
		case ${2-} in '' | -*) fail "$1 needs a value" ;; esac
		if [ "$1" = --user ]; then user=$2; else skipped="$skipped $(echo "$2" | tr A-Z, 'a-z ')"; fi
		shift
		;;
	--check) applies= ;;
	--no-stop) stops= ;;
	--overwrite) override=${override:-overwrite} ;;
	--force) override=force ;;
	-h | --help) exec sed -n '2,/^set /s/^# \{0,1\}//p' "$0" ;;
	*) fail "unknown argument $1; see --help" ;;
	esac
	shift
done
[ "$user" = root ] || sudo=sudo
for host in $skipped; do
	has "$nodes $removed $monitor" "$host" || fail "--skip: $host is none of $(echo $nodes $removed $monitor)"
done
cd "$(dirname "$0")"
echo "$digests" | while read -r digest file; do
	[ "$(checksum <"./$file" | cut -c1-32)" = "$digest" ] || fail "$file has changed since the last run of openclaw-edge init; run that first"
done
nodes=$(without "$skipped" "$nodes")
monitor=$(without "$skipped" "$monitor")
removed=$(for host in $(without "$skipped" "$removed"); do cmp -s "./$host/install.sh" "./$host/.stopped" || echo "$host"; done)

# One connection serves all commands on a machine, because a firewall may limit new ones, as
# "ufw limit ssh" does. The path of a socket must be short, so it is not in TMPDIR.
sockets=$(mktemp -d /tmp/openclaw.XXXXXX)
shared="-o ControlMaster=auto -o ControlPath=$sockets/%C -o ControlPersist=10m -o ConnectTimeout=15 -o ServerAliveInterval=15"
export RSYNC_RSH="${RSYNC_RSH:-ssh} $shared"
disconnect() {
	for socket in "$sockets"/*; do [ ! -S "$socket" ] || ssh -o "ControlPath=$socket" -O exit machine 2>/dev/null || true; done
	rm -rf "$sockets"
}
trap disconnect EXIT
trap 'exit 1' HUP INT TERM

failed= effect= unknown=
for host in $nodes; do
	if said=$(run "$host" check 2>&1); then
		effect=${effect:-$(printf '%s\n' "$said" | sed -n '/^Compared with /,$p')}
		unknown=${unknown:-$(printf '%s\n' "$said" | sed -n '/: no preview of the edit/p')}
		continue
	fi
	printf '== %s\n%s\n' "$host" "$said" >&2
	failed="$failed $host"
done
for host in $monitor; do
	if ! said=$(run "$host" check monitoring /etc/prometheus -r 2>&1); then
		failed="$failed $host"
	elif [ "$applies" ]; then
		continue # the installation repeats its warnings
	fi
	[ -z "$said" ] || printf '== %s\n%s\n' "$host" "$said" >&2
done
[ -z "$failed" ] || fail "no machine was changed, because the check has failed on$failed. Correct that, and run it again"
[ -z "$effect$unknown" ] || printf '== effect on the limits\n%s\n' "${effect:-$unknown}"
[ "$applies" ] || exit 0

# Removed nodes must meet their successors. Members that are not ready come next, because no other
# one may restart without them.
for host in $removed; do apply "$host" reload; done
unready=$(for host in $nodes; do
	if remote "$host" "sh -c 'test -e /etc/openclaw-edge/environment && ! openclaw-edge health --ready'" >/dev/null 2>&1; then echo "$host"; fi
done)
for host in $unready $(without "$unready" "$nodes"); do apply "$host" start; done

for host in $nodes; do
	tries=0
	until why=$(remote "$host" openclaw-edge health --ready 2>&1); do
		[ $? != 255 ] || fail "ssh has failed on $host, so it is unknown whether that node is ready: $why. Correct that, and run it again"
		tries=$((tries + 1))
		[ $((tries % 10)) != 0 ] || echo "waiting until $host is ready: $why"
		[ $tries -lt 60 ] || fail "$host has its files, but is not ready. Correct that or wait, and run it again"
		sleep 1
	done
done
for host in $monitor; do apply "$host" alerts monitoring /etc/prometheus -r; done
for host in ${stops:+$removed}; do
	apply "$host" stop
	cp "./$host/install.sh" "./$host/.stopped"
done

for host in $nodes; do
	echo "== openclaw-edge status"
	for _ in 1 2 3 4 5 6 7 8; do # a new revision takes a moment to reach all nodes
		if status=$(remote "$host" openclaw-edge status 2>&1); then break; fi
		sleep 1
	done
	echo "$status"
	break
done
[ -z "$skipped" ] || echo "Skipped:$skipped. Run deploy.sh again when that machine is back."
