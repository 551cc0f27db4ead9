#!/bin/bash
# Boots the guest that build.sh left in DIR, with a new disk that has the working directory as /test. The guest runs guest.sh and prints its output.
#
#   bash boot.sh DIR
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/root"
tar -C "$work/root" -xf "$1/root.tar"
cp -r . "$work/root/test"
cp "$(dirname "$0")/guest.sh" "$work/root/test"
: >"$work/root/etc/resolv.conf"
cat >"$work/root/etc/systemd/system/guest.service" <<UNIT
[Unit]
Requires=multi-user.target
After=multi-user.target
[Service]
ExecStart=/bin/bash /test/guest.sh
StandardOutput=tty
UNIT
mke2fs -q -t ext4 -d "$work/root" "$work/disk" 1G

# The date is fixed so that no quota window ends during the test.
# With norandmaps, QEMU translates each library once instead of once per process.
timeout --foreground 20m qemu-system-x86_64 -accel tcg -m 1G -nodefaults -nic none -display none -serial stdio -rtc base=2030-06-01 \
	-drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,drive=disk,serial=1 -kernel "$1/vmlinuz" \
	-append 'root=/dev/nvme0n1 rw console=ttyS0 quiet norandmaps init_on_alloc=0 mitigations=off systemd.unit=guest.service systemd.mask=getty.target' </dev/null
