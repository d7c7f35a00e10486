# The tree of files that becomes the read-only root.

# Folders of the kernel's modules that no mail server needs.
UNWANTED_MODULES=(
    sound drivers/media drivers/gpu drivers/infiniband drivers/bluetooth net/bluetooth drivers/staging
    drivers/iio drivers/isdn drivers/comedi drivers/net/wireless net/wireless net/mac80211 drivers/nfc net/nfc
    drivers/video drivers/input/joystick drivers/input/touchscreen drivers/input/tablet drivers/thunderbolt
    drivers/net/can net/can net/batman-adv net/mac802154 net/ieee802154 drivers/net/ieee802154
    fs/ocfs2 fs/gfs2 fs/ceph fs/nfs fs/nfsd fs/smb fs/cifs fs/afs fs/coda fs/jfs fs/reiserfs fs/f2fs fs/btrfs
    fs/xfs fs/orangefs fs/ubifs fs/jffs2 fs/hfs fs/hfsplus fs/minix fs/nilfs2 fs/udf fs/ntfs3 fs/9p fs/lockd
    net/sctp net/tipc net/rds net/dccp net/9p net/ceph net/openvswitch net/rxrpc net/sunrpc net/atm drivers/atm
    drivers/rapidio drivers/accessibility drivers/parport drivers/w1 drivers/ipack
    drivers/edac drivers/leds drivers/regulator drivers/extcon drivers/hwtracing drivers/accel
    arch/x86/kvm virt drivers/net/hamradio net/ax25 net/netrom net/rose drivers/net/arcnet drivers/crypto/intel/qat
    drivers/memstick drivers/gnss drivers/soundwire drivers/net/wwan drivers/target drivers/uwb fs/bcachefs
)
# Files that only a machine on which packages are installed needs.
UNWANTED_FILES=(
    boot/* etc/apt etc/machine-id etc/hostname etc/resolv.conf etc/ssh etc/cron.* etc/logrotate.d etc/init.d etc/rc?.d
    usr/lib/udev/hwdb.d usr/share/bash-completion usr/share/zsh usr/share/lintian usr/share/bug usr/share/pixmaps
    usr/share/perl5/Debconf usr/share/debconf usr/share/common-licenses/*.gz usr/lib/apt usr/share/gdb
    usr/lib/x86_64-linux-gnu/gconv usr/share/i18n usr/share/info usr/share/keymaps/mac
    usr/share/keymaps/atari usr/share/keymaps/sun usr/share/keymaps/amiga usr/share/keyrings usr/share/fonts
    usr/bin/perl* usr/share/perl usr/share/perl5 usr/lib/x86_64-linux-gnu/perl* usr/lib/x86_64-linux-gnu/libperl.so*
    usr/bin/apt* usr/lib/x86_64-linux-gnu/libapt-* usr/lib/modules/*/kernel/lib/test_*.ko*
)
# These are the remains of apt, and tools that need a shell.
UNWANTED_FILES+=(usr/bin/sqv usr/sbin/unbound-*)
# The appliance has no SSH server.
UNWANTED_FILES+=(usr/lib/systemd/system-generators/systemd-ssh-generator usr/lib/tmpfiles.d/20-systemd-ssh-generator.conf)
# The folders with the firmware of wired network adapters. The rest of the firmware packages is removed.
FIRMWARE=(bnx2 bnx2x cxgb3 cxgb4 intel/ice/ddp qed rtl_nic tigon)
# What shall not run.
MASKED=(
    getty.target getty@.service serial-getty@.service console-getty.service container-getty@.service
    autovt@.service systemd-remount-fs.service systemd-hwdb-update.service systemd-binfmt.service
    systemd-machine-id-commit.service systemd-firstboot.service systemd-update-done.service ldconfig.service
    systemd-pcrphase.service systemd-pcrphase-initrd.service systemd-pcrphase-sysinit.service
    systemd-pcrmachine.service systemd-tpm2-setup-early.service systemd-tpm2-setup.service
    systemd-udev-settle.service systemd-boot-update.service debug-shell.service emergency.service rescue.service
    apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service
    proc-sys-fs-binfmt_misc.automount nftables.service logrotate.timer
    systemd-networkd-wait-online.service ctrl-alt-del.target
)

tree() {
    step "tree"
    TREE=$WORK/tree
    rm -rf "$TREE"
    mkdir -p "$TREE"
    tar -x -f "$BASE" -C "$TREE" --exclude=./dev/* --exclude=./var/cache/apt/* --exclude=./var/lib/apt/lists/*
    KERNEL=$(basename "$TREE"/lib/modules/*)
    cp "$TREE/boot/vmlinuz-$KERNEL" "$WORK/vmlinuz"
    mv "$TREE/usr/bin/busybox" "$WORK/busybox"
    dpkg-query --admindir="$TREE/var/lib/dpkg" -W \
        -f='${Package}\t${Version}\t${Architecture}\t${source:Package}\t${source:Version}\n' >"$WORK/packages.tsv"
    "$IMAGE/agents/install" "$TREE"
    select_firmware
    prune
    program
    accounts
    cp -a --no-preserve=ownership "$IMAGE/overlay/." "$TREE/"
    cp "$IMAGE"/posthouse{.service,-address.service,-address.socket} "$TREE/usr/lib/systemd/system/"
    "$IMAGE/clamav/install" "$TREE" "$TREE/usr/lib/systemd/system"
    settle
    "$IMAGE/resolver/install" "$TREE"
    clamp
}

select_firmware() {
    mv "$TREE/usr/lib/firmware" "$WORK/firmware"
    mkdir "$TREE/usr/lib/firmware"
    # Links may lead out of these folders. Squashfs stores the resulting duplicates once.
    (cd "$WORK/firmware" && cp -r --dereference --parents "${FIRMWARE[@]}" "$TREE/usr/lib/firmware")
}

prune() {
    local name
    for name in "${UNWANTED_MODULES[@]}"; do rm -rf "$TREE/lib/modules/$KERNEL/kernel/$name"; done
    (cd "$TREE" && shopt -s nullglob && for name in "${UNWANTED_FILES[@]}"; do rm -rf $name; done)
    find "$TREE" -xdev -name __pycache__ -prune -exec rm -rf {} +
    depmod -b "$TREE" "$KERNEL"
    # An updated Debian package may need a library that was removed above.
    local missing
    missing=$(chroot "$TREE" sh -c 'ldd /usr/bin/* /usr/sbin/* /usr/lib/systemd/systemd*; true' 2>/dev/null | awk '/not found/ { print $1 }' | sort -u)
    [ -z "$missing" ] || die "programs of the image need the removed libraries $(xargs <<<"$missing")"
}

# A program that was built on Debian 12 also runs with the libraries of Debian 13.
program() {
    local built=${IMAGE_PROGRAM:-$(builder)}
    # debugging symbols would be most of the image; what is no program of this kind is a test's
    objcopy --strip-all "$built" "$TREE/usr/bin/posthouse" 2>/dev/null || cp "$built" "$TREE/usr/bin/posthouse"
    chmod 755 "$TREE/usr/bin/posthouse"
    mkdir -p "$TREE/usr/share/posthouse/update-keys" "$TREE/efi"
    install -m 644 "$SIGNING_PUBLIC" "$TREE/usr/share/posthouse/update-keys/release.pub"
    printf '{"version":"%s","built":%s,"kind":"appliance"}\n' "$VERSION" "$EPOCH" >"$TREE/usr/share/posthouse/release.json"
    printf 'ID=posthouse\nID_LIKE=debian\nNAME="Posthouse"\nPRETTY_NAME="Posthouse %s"\nVERSION_ID=%s\nIMAGE_ID=posthouse\nIMAGE_VERSION=%s\n' \
        "$VERSION" "$VERSION" "$VERSION" >"$TREE/usr/lib/os-release"
}

# One account with a number of its own, the same in all releases: it owns the data. Nobody can sign in.
accounts() {
    echo 'posthouse:x:900:900:Posthouse:/var/lib/posthouse:/usr/sbin/nologin' >>"$TREE/etc/passwd"
    echo 'posthouse:x:900:' >>"$TREE/etc/group"
    echo 'posthouse:!*:20000::::::' >>"$TREE/etc/shadow"
    sed -i 's/^root:[^:]*:[^:]*/root:!*:20000/' "$TREE/etc/shadow"
    sed -i 's#^\(root:.*:\)/bin/bash$#\1/usr/sbin/nologin#' "$TREE/etc/passwd"
    sed -i 's/^\([^:]*:[^:]*\):[0-9]*:/\1:20000:/' "$TREE/etc/shadow"
    rm -f "$TREE"/etc/{passwd-,group-,shadow-,gshadow-,subuid*,subgid*}
}

settle() {
    local unit
    for unit in "${MASKED[@]}"; do ln -sf /dev/null "$TREE/etc/systemd/system/$unit"; done
    systemctl --root="$TREE" --quiet enable systemd-networkd systemd-resolved systemd-timesyncd posthouse-host \
        posthouse posthouse-address posthouse-trial posthouse-update.socket posthouse-console@tty1 posthouse-console@ttyS0 \
        posthouse-clamd.socket posthouse-freshclam.socket
    systemctl --root="$TREE" --quiet set-default multi-user.target
    : >"$TREE/etc/fstab"
    : >"$TREE/etc/machine-id"
    echo posthouse >"$TREE/etc/hostname"
    printf '127.0.0.1 localhost\n::1 localhost ip6-localhost\n' >"$TREE/etc/hosts"
    # what a fresh data partition begins with
    rm -rf "$TREE"/var/{cache,log,backups,tmp,lib/apt,lib/dpkg,lib/systemd/random-seed}
    mkdir -p "$TREE"/var/{cache,log,tmp,lib/appliance}
    chmod 1777 "$TREE/var/tmp"
    chmod 700 "$TREE/var/lib/appliance"
    mv "$TREE/var" "$TREE/usr/share/posthouse/var"
    mkdir "$TREE/var"
    rm -rf "$TREE"/{run,tmp,dev,proc,sys,mnt,media,srv,opt,home}
    mkdir -p "$TREE"/{run,tmp,dev,proc,sys,mnt}
}

clamp() {
    chown -R --from=0:0 0:0 "$TREE"
    find "$TREE" -xdev -print0 | xargs -0 touch -h -d "@$EPOCH"
}
