# The initial file system: busybox, dmsetup, drivers of disks, and one script.

# Drivers of disks and of what they hang on; everything else is loaded from the root.
INITRD_MODULES=(
    dm-mod dm-verity squashfs overlay loop ext4 crc32c_generic crc32c-intel vfat nls_cp437 nls_iso8859-1 nls_ascii nls_utf8 isofs efivarfs
    virtio_pci virtio_mmio virtio_blk virtio_scsi ahci ata_piix ata_generic sd_mod sr_mod nvme
    xhci_pci ehci_pci uhci_hcd ohci_pci usb_storage uas usbhid hid_generic
    vmw_pvscsi mptspi mptsas hv_vmbus hv_storvsc hyperv_keyboard hid_hyperv
    megaraid_sas mpt3sas mpi3mr hpsa smartpqi aacraid isci vmd sdhci_pci sdhci_acpi mmc_block sata_nv sata_sil sata_via xen-blkfront
)

initrd() {
    step "initrd"
    INITRD=$WORK/initrd
    local stage=$WORK/initrd-tree module file
    rm -rf "$stage"
    mkdir -p "$stage"/{bin,sbin,dev,proc,sys,run,root,lib/modules/"$KERNEL"}
    cp "$WORK/busybox" "$stage/bin/busybox"
    cp "$IMAGE/initrd/init" "$stage/init"
    chmod 755 "$stage/init"
    with_libraries "$TREE/usr/sbin/dmsetup" "$stage"
    for module in "${INITRD_MODULES[@]}"; do
        modprobe --set-version "$KERNEL" --dirname "$TREE" --show-depends "$module" ||
            die "the kernel has no driver $module any more"
    done | awk '/^insmod/ { print $2 }' | sort -u | while read -r file; do
        install -D -m 644 "$file" "$stage/lib/modules/$KERNEL/${file##*/lib/modules/"$KERNEL"/}"
    done
    # The archive is compressed as a whole, which is faster to unpack than each module with xz.
    find "$stage" -name '*.ko.xz' -exec xz --decompress {} +
    cp "$TREE/lib/modules/$KERNEL"/modules.{order,builtin,builtin.modinfo} "$stage/lib/modules/$KERNEL/"
    depmod -b "$stage" "$KERNEL"
    rm -f "$stage/lib/modules/$KERNEL"/*.bin
    find "$stage" -print0 | xargs -0 touch -h -d "@$EPOCH"
    (cd "$stage" && find . -print0 | sort -z | cpio --null --create --format=newc --reproducible -R 0:0 --quiet) |
        zstd -q -T1 -"${INITRD_LEVEL:-15}" >"$INITRD"
}

# Copies a program with the libraries that it names, all from the tree.
with_libraries() {
    local library
    install -D -m 755 "$1" "$2/sbin/$(basename "$1")"
    chroot "$TREE" ldd "${1#"$TREE"}" | awk '{ for (i = 1; i <= NF; i++) if ($i ~ /^\//) print $i }' | sort -u |
        while read -r library; do install -D -m 755 "$TREE$(chroot "$TREE" readlink -f "$library")" "$2$library"; done
}
