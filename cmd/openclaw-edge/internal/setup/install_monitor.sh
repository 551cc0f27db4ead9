
# The part of install.sh for the machine of Prometheus and Alertmanager.
#
#   sh /etc/prometheus/.new/install.sh check|alerts [overwrite|force]
#
# check only validates the files. alerts installs them, and undoes that unless both programs then use them.
group=prometheus marker=secrets/openclaw_admin_token

ask() { curl -fs --noproxy '*' --max-time 10 "$1"; }
# settings FILE prints a YAML file without its comments and quotes.
settings() { sed 's/\(^\|[[:space:]]\)#.*//' "$1" | tr -d "\"'\r"; }

# Alertmanager 0.25 takes the end of the line, and an editor's byte order mark, for a part of a secret.
trim_secrets() {
	for file in $(find secrets -type f 2>/dev/null); do
		[ "$(grep -c '[^[:space:]]' "$file")" -le 1 ] || continue
		secret=$(LC_ALL=C sed 's/^\xef\xbb\xbf//; s/^[[:space:]]*//; s/[[:space:]]*$//; /^$/d' "$file")
		printf %s "$secret" >"$file"
	done
}

# list_absent prints the files that were installed from the directory, which no longer has them.
list_absent() {
	[ -f prometheus.yml ] || return 0 # only some files were copied
	for file in $({ printf '%s\n' "$known" && sed -n "s/^$directory //p" "$etc/.installed" 2>/dev/null; } | cut -d' ' -f2- | sort -u); do
		if [ ! -e "$file" ] && [ -f "$etc/$file" ]; then printf '%s\n' "$file"; fi
	done
}

check_files() {
	for tool in curl promtool amtool; do
		command -v $tool >/dev/null || refuse "this machine has no $tool, which checks the files."
	done
	for file in $deleted; do
		is_ours "$file" || refuse "$file was deleted from the directory, but was edited on this machine." overwrite
	done
	(set +f && cp -rsn "$etc"/* . 2>/dev/null) || true # the files that stay
	for file in $deleted; do rm -f "./$file"; done
	why=$(promtool check config prometheus.yml 2>&1) || refuse "promtool rejects the files:
$(printf '%s\n' "$why" | sed -n '/^Checking /{h;d}; /FAILED/{x;p;x}; /SUCCESS\|^ *$/!p')
Correct that, and run init."
	why=$(amtool check-config alertmanager.yml 2>&1) || refuse "amtool rejects alertmanager.yml or a template:
$(printf '%s\n' "$why" | grep FAILED)
Correct that, and run init."
}

# amtool accepts these slips, with which no page arrives.
check_routes() {
	templates=$(set +f && cat /dev/null $(settings alertmanager.yml | grep -oE '[^][ ,]+\.tmpl' | sed 's#^/etc/prometheus/##') 2>/dev/null) || true
	for name in $(settings alertmanager.yml | grep -oE 'template openclaw\.[a-z]+' | cut -d' ' -f2 | sort -u); do
		case $templates in *"define \"$name\""*) ;; *) refuse "no file that alertmanager.yml lists under templates defines $name." ;; esac
	done
	settings alertmanager.yml | grep -qE 'name: *page *$' || return 0
	for alert in OpenClawSnapshotTooOld OpenClawRegionLost OpenClawRegionCutOff; do
		receivers=$(amtool config routes test --config.file=alertmanager.yml alertname=$alert severity=critical 2>/dev/null) || return 0
		has "$(echo "$receivers" | tr , '\n')" page || refuse "alertmanager.yml sends the critical alert $alert to $receivers, and not to the receiver page."
	done
}

# Alertmanager reads a secret only when it notifies.
check_secrets() {
	missing= can_notify=
	for file in $(settings alertmanager.yml | grep -oE '_file: *[^ ,}]+' | sed "s#^_file: *##; s#^/etc/prometheus/##" | sort -u); do
		if [ ! -e "$file" ]; then
			missing="${missing:+$missing, }$file"
		elif [ ! -s "$file" ]; then
			refuse "$file, which alertmanager.yml names, is empty."
		elif [ "${file%_url}" != "$file" ] && ! grep -qE '^https?://' "$file"; then
			refuse "$file does not hold a URL that begins with https://."
		elif [ "$file" != $marker ] && [ "$file" != ca.pem ]; then
			can_notify=yes
		fi
	done
	[ "$missing" ] || return 0
	problem="alertmanager.yml names files that are missing: $missing. Write them, or delete the settings that name them."
	[ "$can_notify" ] || refuse "nobody would be paged: $problem"
	say "warning: some notifications will fail, because $problem" >&2
}

# has_reloaded PROGRAM URL
has_reloaded() {
	ask "$2/metrics" | awk -v prefix="$1_config_last_reload_success" -v began="$began" '
		$1 == prefix "ful" { is_ok = $2 }
		$1 == prefix "_timestamp_seconds" { at = $2 }
		END { exit !(is_ok == 1 && at + 0 >= began + 0) }'
}
prometheus_listens() { ask "$prometheus/-/healthy" >/dev/null; }
prometheus_is_ready() { ask "$prometheus/-/ready" >/dev/null || ! prometheus_listens; }
prometheus_has_reloaded() { has_reloaded prometheus "$prometheus"; }
alertmanager_has_reloaded() { has_reloaded alertmanager "$alertmanager"; }
has_alertmanagers() {
	alertmanagers=$(ask "$prometheus/api/v1/alertmanagers" | sed 's/"droppedAlertmanagers".*//' | grep -oE 'https?://[^"]+' | sed 's#/api/v[12]/alerts$##')
	[ "$alertmanagers" ]
}
problem() {
	echo "$1"
	exit 1
}

# verify prints why the running programs do not use the installed files. A reload is only a signal,
# and succeeds whatever becomes of it.
verify() (
	address=$(settings "$etc/prometheus.yml" | sed -n '/job_name: *prometheus *$/,$p' | grep -oE '(localhost|127[0-9.]+):[0-9]+' | head -n 1)
	prometheus=http://${address:-127.0.0.1:9090}
	within 20 prometheus_listens || problem "Prometheus does not respond at $prometheus, the target of its job prometheus; see journalctl -u prometheus."
	within 300 prometheus_is_ready || true # after a start, it first reads its data
	within 20 prometheus_has_reloaded ||
		problem "Prometheus has failed to reload; see journalctl -u prometheus. Its user must be in the group $group to read the files."
	file=$(ask "$prometheus/api/v1/status/flags" | sed -n 's#.*"config.file":"\(/[^"]*\)".*#\1#p')
	[ -z "$file" ] || [ "$file" -ef "$etc/prometheus.yml" ] || problem "Prometheus loads $file instead of $etc/prometheus.yml. Change its --config.file."
	loaded=$(ask "$prometheus/api/v1/rules" | grep -oE '"file":"[^"]*"') || true
	for file in $rule_files; do
		printf '%s\n' "$loaded" | grep -qF "$file\"" || problem "Prometheus does not load $file. Check rule_files in prometheus.yml."
	done

	within 20 has_alertmanagers || problem "Prometheus sends its alerts nowhere. Check alerting in prometheus.yml."
	if ! alertmanager=$(echo "$alertmanagers" | grep -m 1 -E '//(localhost|127[0-9.]+|\[::1\]):'); then
		alertmanager=$(echo "$alertmanagers" | head -n 1)
		ask "$alertmanager/-/ready" >/dev/null || problem "no Alertmanager responds at $alertmanager, where Prometheus sends its alerts."
		say "warning: Prometheus sends its alerts to $alertmanager, which may not use this alertmanager.yml" >&2
		exit 0
	fi
	within 20 alertmanager_has_reloaded ||
		problem "Alertmanager has failed to reload, or does not run at $alertmanager; see journalctl -u prometheus-alertmanager. Its user must be in the group $group to read the files."
	# It does not tell the name of its file, but the paths of its templates are relative to that.
	status=$(ask "$alertmanager/api/v2/status")
	for text in $(settings "$etc/alertmanager.yml" | sed -n "s/^ *- name: *\([^ ]*\).*/\1/p; s#^templates: *\[templates/.*#$etc/templates/#p"); do
		case $status in *"$text"*) ;; *) problem "Alertmanager does not load $etc/alertmanager.yml. Change its --config.file." ;; esac
	done
)

reload() {
	began=$(date +%s.%N)
	for unit in prometheus prometheus-alertmanager; do
		systemctl reload $unit 2>/dev/null || { say "starting $unit" && systemctl restart $unit; } || true # verify tells why
	done
}

roll_back() {
	for file in $changes $deleted; do
		if [ -e "$kept/$file" ]; then cp -p "$kept/$file" "$etc/$file"; else rm -f "$etc/$file"; fi
	done
	reload
}

case $action in check | alerts) ;; *) fail "the action must be check or alerts" ;; esac
trim_secrets
changes=$(list_changes)
absent=$(list_absent)
deleted=$(echo "$absent" | grep -v ^secrets/) || true # an operator may keep a secret on this machine alone
rule_files=$(find rules -type f \( -name '*.yml' -o -name '*.yaml' \) -exec grep -l '^[^#]*expr"\?:' {} + 2>/dev/null) || true
check_origin
check_files
check_routes
check_secrets
[ "$action" = alerts ] || exit 0

install_files $changes
for file in $deleted; do
	keep "$file"
	rm "$etc/$file"
	say "removed $etc/$file"
done
reload
if why=$(verify); then
	say "Prometheus and Alertmanager run with these files"
elif [ "$override" = force ]; then
	say "warning: $why" >&2
else
	roll_back
	outcome="the previous files are back"
	refuse "$why"
fi
[ ! -d "$kept" ] || say "the previous files are in $kept"
