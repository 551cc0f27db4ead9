
# The part of install.sh for a node.
#
#   sh /etc/openclaw-edge/.new/install.sh check|start|reload|restart|stop [overwrite|force]
#
# check only validates the files, and shows their effect on the limits.
# start starts, reloads or restarts the node, whichever it needs.
# reload starts no node, restart always restarts it, and stop is for a removed one.
group=openclaw-edge marker=environment running= was_ready=
read_once=@READ_ONCE@ # files that a node reads only when it starts
remaining=@REMAINING@ # the names of the cluster's nodes, if this one was removed
issuer=@ISSUER@ # the end of the CA that has signed edge.pem

keys() { tr -d '\0' <"$1/gossip.key" | sed 's/#.*//' | grep -oE '[A-Za-z0-9+/_-]{22,}'; }
tokens() { sed -n "s/^$2=//p" "$1/environment" | tail -n 1 | tr -d "\"' \r" | tr , '\n' | grep .; }
is_running() { openclaw-edge health >/dev/null 2>&1; }
is_running_or_stopped() { [ "$(systemctl is-active openclaw-edge)" != active ] || is_running; }
is_ready() { openclaw-edge health --ready >/dev/null 2>&1; }
# objects COMMAND prints each JSON object of its output on one line.
objects() { openclaw-edge "$1" -o json 2>/dev/null | tr -d ' \n' | tr '}' '\n'; }
# peers DIRECTORY says which peers accept or reject the keys in a directory. Earlier releases say nothing.
peers() { openclaw-edge check --peers "$1/edge.yaml" 2>/dev/null | grep '^peer ' | grep -vF " $(tokens "$etc" OPENCLAW_ADVERTISE) " || true; }
count() { echo "$2" | grep -c " $1 " || true; }

check_files() {
	(set +f && ln -s "$etc"/* . 2>/dev/null) || true # the files that stay
	openclaw-edge check edge.yaml --data-dir /var/lib/openclaw-edge >/dev/null || refuse "this machine's openclaw-edge rejects the files."
}

# check_effect prints what the files would do to the cluster's limits and data. An earlier release
# cannot tell, which must not hold up its upgrade.
check_effect() {
	[ "$running" ] && [ "$changes" ] && [ -z "$remaining" ] || return 0
	if effect=$(openclaw-edge check edge.yaml --against auto 2>&1); then is_accepted=yes; else is_accepted=; fi
	if ! printf '%s\n' "$effect" | sed -n '/^Compared with /,$p' | grep .; then
		why=$(printf '%s\n' "$effect" | sed -n 's/^--against: .*auto: no such file.*/openclaw-edge is of an earlier release/p; s/^--against: //p')
		say "no preview of the edit: $why"
	elif [ -z "$is_accepted" ]; then
		refuse "the cluster would reject edge.yaml. If its limits were edited on a node, merge those into the directory first."
	fi
}

# New keys must not cost this node a peer, unless more peers accept them than the old ones. If no
# peer responds, a running node must not skip a step.
check_keys() {
	has "$changes" gossip.key && [ -e "$etc/gossip.key" ] || return 0
	with_new=$(peers .)
	if [ "$(count rejects "$with_new")" != 0 ]; then
		with_old=$(peers "$etc")
		lost=$(echo "$with_old" | grep ' accepts ' | grep -vxF "$with_new") || true
		[ "$(count accepts "$with_new")" -gt "$(count accepts "${lost:+$with_old}")" ]
	elif [ "$running" ] && [ "$(count accepts "$with_new")" = 0 ]; then
		has "$(keys .)" "$(keys "$etc" | head -n 1)" && has "$(keys "$etc")" "$(keys . | head -n 1)"
	fi || refuse "gossip.key would cut this node off from a peer. Deploy each of the three steps of a rotation to all nodes before the next; to go back one, undo its edit."
}

# init has judged the step from the previous version. This check is for a machine that has missed one.
check_tokens() {
	[ -e "$etc/environment" ] || return 0
	previous=$(printf '%s\n' "$outdated" | grep ' environment$' | tail -n 1)
	[ "$previous" != "$(version "$etc" environment)" ] || return 0
	for variable in OPENCLAW_API_TOKEN OPENCLAW_READ_TOKEN OPENCLAW_ADMIN_TOKEN; do
		old=$(tokens "$etc" $variable) || continue
		has "$(tokens . $variable)" "$old" || refuse "this node would reject all callers that have its $variable. Deploy $variable=OLD,NEW first."
	done
}

# Callers get a new CA together with the machines. If a peer has this revision, they have it already.
check_issuer() {
	has "$changes" edge.pem && [ "$issuer" ] && [ -e "$etc/ca.pem" ] || return 0
	tr -d ' \r\n\0' <"$etc/ca.pem" | grep -qF "$issuer" ||
		openclaw-edge status 2>/dev/null | grep -q "revision $(cut -d' ' -f2 "$revision" 2>/dev/null) of" ||
		refuse "edge.pem is from a CA that was never deployed here. Callers would reject it, unless you have given them the new ca.pem."
}

# has_unread_file reports whether someone else has changed a file since the node has read it.
has_unread_file() {
	started=$(TZ=UTC systemctl show --property=ExecMainStartTimestamp --value openclaw-edge 2>/dev/null) && [ "$started" ] || return 1
	started=$(date -d "$started" +%s 2>/dev/null) || return 1
	for file in $read_once; do
		if [ -e "$etc/$file" ] && [ "$(stat -c %Z "$etc/$file")" -gt "$started" ]; then return 0; fi
	done
	return 1
}

# A node is dispensable if a voter is to spare and none is still starting, or if it is outside any majority.
# One or two voters never have one to spare.
is_dispensable() {
	members=$(objects members)
	case $members in
	*'"spare_voters":'[1-9]*) [ -z "$was_ready" ] || ! objects status | grep -qE '"id":"(not_ready|load_stalled)"' ;;
	*'"spare_voters":-'*) [ -z "$was_ready" ] && ! is_ready ;;
	*) [ "$(echo "$members" | grep -c '"voter":true')" -lt 3 ] && ! echo "$members" | grep '"state":"unreachable"' | grep -q '"voter":true' ;;
	esac
}
check_majority() {
	[ "$override" = force ] || within 20 is_dispensable || refuse "a voter is unreachable or not ready, so a restart could cost the majority. See openclaw-edge members."
}

# is_handed_over sets lacking to a remaining node that is no ready voter with all data of this node.
is_handed_over() {
	voters=$(objects members | grep '"state":"alive"' | grep '"voter":true' | grep -E '"lag_ms":[0-9]{1,3}[.,]' | grep -vE '"(no_log|syncing)":true') || true
	unfit=$(objects status | grep -E '"reason":|"id":"(not_ready|data_incomplete|load_stalled|no_majority|strict_unavailable)"') || true
	for lacking in $remaining; do
		echo "$voters" | grep -qF "\"node\":\"$lacking\"" || return 1
		! echo "$unfit" | grep -qF "\"$lacking\"" || return 1
	done
}

# install_revision fails if there is no new one. It comes last, because the node reports it as loaded.
install_revision() { [ -f $revision ] && ! cmp -s $revision "$etc/$revision" && install_files $revision; }

# A node that was ready must be ready again before the next one stops.
restart() {
	systemctl restart openclaw-edge || return 1
	waited=0
	until why=$(openclaw-edge health ${was_ready:+--ready} 2>&1); do
		systemctl is-active openclaw-edge >/dev/null || return 1
		waited=$((waited + 1))
		[ $((waited % 10)) != 0 ] || say "waiting until the node is ready; you can interrupt this, and deploy again: $why"
		sleep 1
	done
}

roll_back() {
	[ ! -d "$kept" ] || cp -p $(find "$kept" -type f) "$etc"
	systemctl reset-failed openclaw-edge || true
	restart || fail "the node does not start, not even with its previous files; see journalctl -u openclaw-edge"
	rm -f "$etc/.restart"
	fail "the node did not start with the new files, and runs with the previous ones again; see journalctl -u openclaw-edge"
}

# While a restart is due, .restart names the previous files, so that a later run can finish it or roll it back.
apply_to_running() {
	if is_ready; then was_ready=yes; fi
	check_tokens
	check_issuer
	if has "$changes" "$read_once" || has "$(ls "$kept" 2>/dev/null)" "$read_once" || has_unread_file; then action=restart; fi
	if [ -e "$etc/.restart" ] && [ ! -s "$etc/.restart" ]; then action=restart; fi # from an earlier release
	if [ "$action" = restart ]; then
		check_majority
		echo "$kept" >"$etc/.restart"
	fi
	install_files $changes
	if [ "$action" != restart ]; then
		reloaded=$(openclaw-edge reload) ||
			fail "the node rejects the installed files. If the cluster has limits that were edited on a node, merge those into the directory before you raise its version."
		[ -z "$changes" ] || say "$reloaded"
		case $reloaded in *'need a restart'*)
			action=restart outcome="the node was not restarted"
			echo "$kept" >"$etc/.restart"
			check_majority
			;;
		esac
	fi
	if [ "$action" = restart ]; then
		restart || roll_back
		say "restarted"
	fi
	rm -f "$etc/.restart"
	if install_revision; then openclaw-edge reload >/dev/null; fi
}

apply_to_stopped() {
	if [ "$changes" ] && [ "$action" = start ]; then systemctl stop openclaw-edge; fi # it may be starting, or run the package's sample
	install_files $changes
	install_revision || true
	rm -f "$etc/.restart"
	systemctl reset-failed openclaw-edge 2>/dev/null || true
	case $action in
	reload) say "the node does not run; start it with systemctl start openclaw-edge" ;;
	restart) systemctl restart openclaw-edge ;;
	esac
}

# A removed node only learns the remaining ones and their number. It must run to hand over its vote
# and its data, which may be on no other disk. .removed records that it has done so.
remove() {
	[ "$running" ] || { [ -e "$etc/$marker" ] && [ ! -e "$etc/.removed" ]; } || return 0
	if has "$changes" edge.yaml; then install_files $(echo "$changes" | grep -vxE 'environment|gossip.key'); fi
	outcome="the node was not stopped"
	if [ "$running" ]; then
		openclaw-edge reload >/dev/null || say "warning: the node rejects the installed files" >&2
	elif [ "$override" != force ]; then
		say "starting the removed node, so that it hands over its data"
		systemctl start openclaw-edge && within 10 is_running || refuse "it does not start, and its disk may have the only copy of some usage."
	fi
	[ "$action" = stop ] || return 0
	if [ "$override" != force ] && ! within 5 is_handed_over; then
		say "waiting until $lacking is a ready voter that has this node's data"
		within 55 is_handed_over || refuse "$lacking is not a ready voter that has this node's data. See openclaw-edge status on both machines, and deploy again."
	fi
	touch "$etc/.removed"
}

case $action in check | start | reload | restart | stop) ;; *) fail "the action must be check, start, reload, restart or stop" ;; esac
[ "$action" != stop ] || [ "$remaining" ] || fail "this node belongs to the cluster; first pass --remove to openclaw-edge init"
if [ "$remaining" ] && [ -e "$etc/$marker" ] && has "$remaining" "$(tokens "$etc" OPENCLAW_NODE)"; then
	say "this machine now runs a remaining node, so it stays as it is"
	exit
fi
changes=$(list_changes)
if [ -e "$etc/$marker" ] || [ -e "$etc/$revision" ]; then
	within 10 is_running_or_stopped || refuse "the node runs, but does not respond to openclaw-edge health."
	if is_running; then running=yes; fi
fi
check_origin

if [ "$action" = check ]; then
	check_files
	check_effect
	exit
elif [ "$remaining" ]; then
	remove
	if [ "$action" = stop ]; then
		systemctl disable --now openclaw-edge
		say "stopped"
	fi
elif [ "$action" != start ] && [ ! -e "$etc/$marker" ]; then
	say "nothing was installed, because this node has not started yet. Run deploy.sh."
else
	check_files
	check_keys
	rm -f "$etc/.removed"
	if [ "$running" ]; then apply_to_running; else apply_to_stopped; fi
	[ "$action" != start ] || systemctl enable --now openclaw-edge
fi
[ ! -d "$kept" ] || say "the previous files are in $kept"
