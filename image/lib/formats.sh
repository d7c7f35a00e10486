# What people get: a disk for flashing and for every hypervisor. `build raw qcow2 ova vhdx iso` names them; without
# a name only the raw disk stays, as tests need it.

formats() {
    local wanted=${*:-raw} format base=$OUT/posthouse-$VERSION
    # those of an earlier build would be signed as this release
    rm -f "$base".{raw,raw.zst,qcow2,vhdx,ova,iso}
    mv "$RAW" "$base.raw"
    RAW=$base.raw
    for format in $wanted; do
        step "format $format"
        case $format in
        raw) ;;
        zst) zstd -q -f -T1 -10 "$RAW" -o "$base.raw.zst" ;;
        qcow2) roomy; qemu-img convert -f raw -O qcow2 -o cluster_size=64k -c "$ROOMY" "$base.qcow2" ;;
        vhdx) roomy; qemu-img convert -f raw -O vhdx -o subformat=dynamic "$ROOMY" "$base.vhdx" ;;
        ova) ova "$base" ;;
        iso) medium "$base.iso" ;;
        *) die "there is no format $format" ;;
        esac
    done
    sums "$base"
}

# GiB of a disk for a hypervisor: the second slot and some mail. The data partition takes all that is there.
ROOM=16

# The disk with that room, most of which is a hole.
roomy() {
    ROOMY=$WORK/roomy.raw
    [ ! -e "$ROOMY" ] || return 0
    cp --sparse=always "$RAW" "$ROOMY"
    truncate -s ${ROOM}G "$ROOMY"
}

ova() {
    local vmdk=$WORK/posthouse-$VERSION-disk1.vmdk
    roomy
    qemu-img convert -f raw -O vmdk -o subformat=streamOptimized "$ROOMY" "$vmdk"
    python3 "$IMAGE/boot/ova.py" "$VERSION" "$vmdk" $ROOM "$EPOCH" "$1.ova"
}

# The software list; hashes of everything, and a signature by the same key as updates are signed with.
sums() {
    {
        cat "$OUT/packages.tsv"
        # what this machine contributes: the boot loader for BIOS
        dpkg-query -W -f='${Package}\t${Version}\t${Architecture}\t${source:Package}\t${source:Version}\n' \
            grub-pc-bin grub-common
    } >"$WORK/software.tsv"
    python3 -B "$IMAGE/boot/software-list.py" "$VERSION" "$EPOCH" "$WORK/software.tsv" "$REPO" "$1.spdx.json"
    (cd "$OUT" && shopt -s nullglob && sha256sum -- *.raw *.raw.zst *.qcow2 *.vhdx *.ova *.iso *.update *.spdx.json \
        parts/root.img parts/posthouse.efi >SHA256SUMS)
    "$(builder)" update sign "$OUT/SHA256SUMS" --key "$SIGNING_KEY"
}
