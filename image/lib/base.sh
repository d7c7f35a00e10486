# The base system as a tar, kept for as long as list and week are the same, so that security updates arrive.

# Posthouse runs ClamAV in its own units. Debian's are masked before the packages are installed, so
# that nothing built from this archive downloads signatures or starts clamd without being asked.
CLAMAV_UNITS="clamav-daemon.service clamav-daemon.socket clamav-clamonacc.service"
CLAMAV_UNITS+=" clamav-freshclam.service clamav-freshclam-once.service clamav-freshclam-once.timer"
# The same applies to Unbound, which would query the root servers.
UNBOUND_UNITS="unbound.service unbound-resolvconf.service"

# Where it is, or will be.
archive() {
    local key
    packages=$(sed 's/#.*//' "$IMAGE/packages.txt" | xargs | tr ' ' ,)
    key=$(printf '%s %s %s' "$SUITE" "$packages" "${IMAGE_WEEK:-$(date +%G-%V)}" |
        cat - "$IMAGE/accounts.conf" | sha256sum | cut -c1-16)
    BASE=$CACHE/base-$key.tar
}

base() {
    local packages
    archive
    [ ! -e "$BASE" ] || return 0
    step "base system from Debian packages"
    mkdir -p "$CACHE"
    bootstrap "$SUITE" "$packages" "$BASE.new.tar" \
        --essential-hook="systemd-sysusers --root=\"\$1\" - <${IMAGE@Q}/accounts.conf"
    find "$CACHE" -maxdepth 1 -name 'base-*.tar' ! -name "*.new.tar" -mtime +14 -delete
    mv "$BASE.new.tar" "$BASE"
}

# Usage: bootstrap SUITE PACKAGES OUTPUT [OPTION...]
# Writes a minimal Debian system. The sources are explicit, because mmdebstrap adds the security
# updates only for a suite that the build host knows as stable.
bootstrap() {
    local source="deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org"
    local components="main non-free-firmware"
    # INITRD=No: the kernel package shall not make an initial file system; ours is made below
    INITRD=No mmdebstrap --quiet --variant=minbase --include="$2" \
        --setup-hook="systemctl --root=\"\$1\" --quiet mask $CLAMAV_UNITS $UNBOUND_UNITS" \
        --aptopt='Apt::Install-Recommends "0"' \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/info/*' \
        --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='force-unsafe-io' \
        "${@:4}" "$1" "$3" "$source/debian $1 $components" "$source/debian $1-updates $components" \
        "$source/debian-security $1-security $components"
}
