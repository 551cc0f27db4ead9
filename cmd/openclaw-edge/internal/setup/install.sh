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
is_ours() { has "$known" "$(version "$etc" "$1")" || has "$(cat "$etc/.installed" 2>/dev/null)" "$directory $(version "$etc" "$1")"; }
keys() { tr -d '\0' <"$1/gossip.key" | sed 's/#.*//' | grep -oE '[A-Za-z0-9+/_-]{22,}'; }
tokens() { sed -n "s/^$2=//p" "$1/environment" | tail -n 1 | tr -d "\"' \r" | tr , '\n' | grep .; }
is_running() { openclaw-edge health >/dev/null 2>&1; }
lacks_voter() { openclaw-edge members -o json 2>/dev/null | tr -d ' \n' | tr '}' '\n' | grep '"state":"unreachable"' | grep -q '"voter":true'; }

# A running node reads edge.yaml at once, so that follows the files which it names. The marker of a completed first start comes last.
list_changes() {
	for file in $(find . -type f ! -name '.*' ! -name install.sh ! -name edge.yaml ! -path "./$marker" | sed 's#^\./##' | sort) edge.yaml "$marker"; do
		if [ -f "$file" ] && ! cmp -s "./$file" "$etc/$file"; then printf '%s\n' "$file"; fi
	done
}

check_origin() {
	for file in $changes; do
		! has "$outdated" "$(version . "$file")" || refuse "$file is not the latest version, and may be left from an interrupted copy. Run init, and deploy again."
		[ -e "$etc/$file" ] || continue
		case $file in *.yaml | *.yml) [ -e "$etc/$marker" ] || continue ;; esac # a package's sample
		is_ours "$file" ||
			refuse "the existing $etc/$file was edited on this machine, or is from another directory of init. Merge such an edit into the directory before you replace it. If the directory is lost, recover it from the running machines, as the manual describes."
	done
	for file in $(printf '%s\n' "$known" | cut -d' ' -f2- | uniq); do
		if [ -f "$file" ] || [ ! -f "$etc/$file" ]; then continue; fi
		! has "$outdated" "$(version "$etc" "$file")" ||
			refuse "this machine has missed a change of $file. Finish that step: copy all of its files, run this script with start, and update the callers if they need it."
		is_ours "$file" || echo "$(uname -n): warning: $etc/$file differs from the directory's, which new nodes get; copy it back" >&2
	done
}

# init has judged the step from the previous version of a file. These checks are for a machine that has missed one.
check_rotations() {
	if has "$changes" gossip.key && [ -e "$etc/gossip.key" ]; then
		has "$(keys .)" "$(keys "$etc" | head -n 1)" && has "$(keys "$etc")" "$(keys . | head -n 1)" ||
			refuse "gossip.key would cut this node off. Deploy each of the three steps of a rotation to all nodes before the next."
	fi
	previous=$(printf '%s\n' "$outdated" | grep ' environment$' | tail -n 1)
	[ "$previous" != "$(version "$etc" environment)" ] || return 0
	for variable in OPENCLAW_API_TOKEN OPENCLAW_READ_TOKEN OPENCLAW_ADMIN_TOKEN; do
		old=$(tokens "$etc" $variable) || continue
		has "$(tokens . $variable)" "$old" || refuse "this node would reject all callers that have its $variable. Deploy $variable=OLD,NEW first."
	done
}

check_node() {
	(set +f && ln -s "$etc"/* . 2>/dev/null) || true # the files that stay
	openclaw-edge check edge.yaml >/dev/null || refuse "this machine's openclaw-edge rejects the files."
	[ "$running" ] || return 0
	check_rotations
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
	rm -f "$etc/.restart"
	[ "$running" ] || return 0
	waited=0
	until why=$(openclaw-edge health --ready 2>&1); do
		systemctl is-active openclaw-edge >/dev/null || return 1
		waited=$((waited + 1))
		[ $((waited % 10)) != 0 ] || echo "$(uname -n): waiting until the node is ready: $why"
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
if [ "$running" ]; then
	if [ "$action" = start ] && [ "$changes" ] || has "$changes" environment || [ -e "$etc/.restart" ]; then action=restart; fi
fi
check_origin
check_node
[ "$action" != restart ] || touch "$etc/.restart" # for the next run, if this one is interrupted
install_files
case $action in
start)
	if [ "$changes" ] && is_running; then systemctl stop openclaw-edge; fi # it runs the package's sample
	systemctl enable --now openclaw-edge
	;;
reload)
	if [ -z "$running" ]; then
		echo "$(uname -n): the node does not run; start it with systemctl start openclaw-edge"
	else
		openclaw-edge reload || fail "the node rejects the installed files. If the cluster has limits that were edited on a node, merge those into the directory before you raise its version."
	fi
	;;
restart) restart || roll_back ;;
esac
