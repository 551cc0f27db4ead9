#!/bin/sh
# Installs the files beside it, on the machine to which they were copied. openclaw-edge init writes this script, and prints the commands that run it.
#
#   sh /etc/openclaw-edge/.new/install.sh start|reload|restart [force]
#   sh /etc/prometheus/.new/install.sh alerts [force]
#
# It replaces only files that came from the same directory of init, and keeps them in .replaced.
set -efu
IFS='
'
directory=@ID@
# The digest and the name of each file that the directory has had for this machine, and of those that it has replaced since.
known=@KNOWN@
outdated=@OUTDATED@

fail() {
	echo "$(uname -n): $1" >&2
	exit 1
}
refuse() { [ "$force" = force ] || fail "nothing was installed, because $1 To install anyway, repeat both commands, and add the word force to the second."; }
version() { printf '%s %s\n' "$(sha256sum <"$1/$2" | cut -c1-32)" "$2"; }
has() { printf '%s\n' "$1" | grep -qxF -- "$2"; }
keys() { tr -d '\0' <"$1/gossip.key" | sed 's/#.*//' | grep -oE '[A-Za-z0-9+/_-]{22,}'; }
is_running() { openclaw-edge health >/dev/null 2>&1; }
lacks_voter() { openclaw-edge members -o json 2>/dev/null | tr -d ' \n' | tr '}' '\n' | grep '"state":"unreachable"' | grep -q '"voter":true'; }

# A running node reads edge.yaml at once, so that follows the files which it names. The marker of a completed first start comes last.
list_changes() {
	for file in $(find . -type f ! -name '.*' ! -name install.sh ! -name edge.yaml ! -path "./$marker" | sed 's#^\./##' | sort) edge.yaml "$marker"; do
		if [ -f "$file" ] && ! cmp -s "./$file" "$etc/$file"; then printf '%s\n' "$file"; fi
	done
}

check_origin() {
	installed=$(cat "$etc/.installed" 2>/dev/null || true)
	for file in $changes; do
		[ -e "$etc/$file" ] || continue
		case $file in *.yaml | *.yml) [ -e "$etc/$marker" ] || continue ;; esac # a package's sample
		has "$known" "$(version "$etc" "$file")" || has "$installed" "$directory $(version "$etc" "$file")" ||
			refuse "the existing $etc/$file was edited on this machine, or is from another directory of init. Copy the edit to that directory, and run init again. If the directory is lost, recover it from the running machines, as the manual describes."
	done
	for line in $outdated; do
		file=${line#* }
		[ -f "$file" ] || [ ! -f "$etc/$file" ] || [ "$(version "$etc" "$file")" != "$line" ] ||
			refuse "this machine has missed a change of $file. Copy all of its files, and run this script with start."
	done
}

check_node() {
	(set +f && ln -s "$etc"/* . 2>/dev/null) || true # the files that stay
	if ! openclaw-edge check edge.yaml >/dev/null; then
		# The service may have variables that this shell lacks. Then the existing files fail too.
		if [ ! -e "$etc/$marker" ] || openclaw-edge check "$etc/edge.yaml" >/dev/null 2>&1; then refuse "this machine's openclaw-edge rejects the files."; fi
	fi
	[ "$running" ] || return 0
	if has "$changes" gossip.key && [ -e "$etc/gossip.key" ]; then
		has "$(keys .)" "$(keys "$etc" | head -n 1)" && has "$(keys "$etc")" "$(keys . | head -n 1)" ||
			refuse "gossip.key would cut this node off. Deploy each of the three steps of a rotation to all nodes before the next."
	fi
	[ "$action" = restart ] || return 0
	for _ in 1 2 3 4 5; do
		lacks_voter || return 0
		sleep 1
	done
	refuse "a voter is unreachable, so a restart could cost the majority. See openclaw-edge members."
}

install_files() {
	for file in $changes; do
		if [ -e "$etc/$file" ]; then
			(umask 077 && mkdir -p "$(dirname "$kept/$file")")
			cp -p "$etc/$file" "$kept/$file"
		fi
		has "$known" "$(version . "$file")" || echo "$directory $(version . "$file")" >>"$etc/.installed" # edited after the last run of init
		[ -d "$(dirname "$etc/$file")" ] || install -d -m 750 -g "$group" "$(dirname "$etc/$file")"
		chgrp "$group" "./$file"
		chmod 640 "./$file"
		mv -f "./$file" "$etc/$file"
		echo "$(uname -n): installed $etc/$file"
	done
	[ ! -d "$kept" ] || echo "$(uname -n): the previous files are in $kept"
}

# A node that was running must be ready again before the next one stops.
restart() {
	systemctl restart openclaw-edge || return 1
	[ "$running" ] || return 0
	echo "$(uname -n): waiting until the node is ready"
	until openclaw-edge health --ready >/dev/null 2>&1; do
		systemctl is-active openclaw-edge >/dev/null || return 1
		sleep 1
	done
}

roll_back() {
	for file in $changes; do
		[ ! -e "$kept/$file" ] || cp -p "$kept/$file" "$etc/$file"
	done
	systemctl reset-failed openclaw-edge || true
	restart || fail "the node does not start, not even with its previous files; see journalctl -u openclaw-edge"
	fail "the node did not start with the new files, and runs with the previous ones again; see journalctl -u openclaw-edge"
}

action=${1-} force=${2-} running=
cd "$(dirname "$0")"
etc=${PWD%/.new}
[ "$etc" != "$PWD" ] || fail "run this script with the commands that openclaw-edge init prints"
trap 'rm -rf "$etc/.new"' EXIT
kept=$etc/.replaced/$(date -u +%Y%m%dT%H%M%SZ)-$$
case $action in
start | reload | restart) group=openclaw-edge marker=environment ;;
alerts) group=prometheus marker=secrets/openclaw_admin_token ;;
*) fail "the action must be start, reload, restart or alerts" ;;
esac
changes=$(list_changes)

if [ "$action" = alerts ]; then
	check_origin
	install_files
	systemctl reload prometheus prometheus-alertmanager
	exit
fi
if [ "$action" != start ] && [ ! -e "$etc/$marker" ]; then
	echo "$(uname -n): nothing was installed, because this node has not started yet. Copy all of its files, and run this script with start."
	exit
fi
if [ -e "$etc/$marker" ] && is_running; then running=yes; fi
if [ "$action" = start ] && [ "$running" ] && [ "$changes" ]; then action=restart; fi
check_origin
check_node
install_files
case $action in
start)
	if [ "$changes" ] && is_running; then systemctl stop openclaw-edge; fi # it runs the package's sample
	systemctl enable --now openclaw-edge
	;;
reload) if [ "$running" ]; then openclaw-edge reload; else echo "$(uname -n): the node does not run"; fi ;;
restart) restart || roll_back ;;
esac
