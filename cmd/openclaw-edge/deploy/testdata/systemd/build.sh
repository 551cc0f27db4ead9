#!/bin/bash
# Builds the guest of TestTheDebUnderSystemd from this machine's Debian sources: DIR/root.tar and DIR/vmlinuz.
#
#   bash build.sh DIR
set -euo pipefail
work=$(mktemp -d "$1.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"

# shellcheck disable=SC2016 # apt expands these fields
apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Origin: Debian' 'Identifier: Packages' | sort -u |
	mmdebstrap --variant=essential --include=systemd-sysv,passwd --dpkgopt=force-unsafe-io "$(. /etc/os-release && echo "$VERSION_CODENAME")" root.tar -

# The cloud kernel has NVMe and ext4 built in, so the guest needs no initrd and no modules.
apt-get download "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends:/ { print $2; exit }')"
dpkg-deb --fsys-tarfile linux-image-*.deb | tar -xO --wildcards './boot/vmlinuz-*' >vmlinuz
rm linux-image-*.deb
mv -T "$work" "$1"
