# The root file system with its hash tree behind it, in one file.

root() {
    step "root (squashfs level $LEVEL)"
    ROOT=$WORK/root.img
    rm -f "$ROOT"
    # one processor: with more the order of blocks is not the same every time in old versions
    env -u SOURCE_DATE_EPOCH mksquashfs "$TREE" "$ROOT" -quiet -no-progress -noappend -comp zstd \
        -Xcompression-level "$LEVEL" -b 256K -mkfs-time "$EPOCH" -processors "${IMAGE_PROCESSORS:-1}" >/dev/null
    local size
    size=$(stat -c %s "$ROOT")
    truncate -s $(((size + 4095) / 4096 * 4096)) "$ROOT"
    size=$(stat -c %s "$ROOT")
    DATA_BLOCKS=$((size / 4096))
    veritysetup format --data-block-size=4096 --hash-block-size=4096 --data-blocks="$DATA_BLOCKS" \
        --hash-offset="$size" --salt="$(salt)" --uuid="$UUID_VERITY" "$ROOT" "$ROOT" >"$WORK/verity.txt"
    ROOT_HASH=$(awk '/Root hash:/ { print $3 }' "$WORK/verity.txt")
    CMDLINE="posthouse.version=$VERSION posthouse.verity=$DATA_BLOCKS:$(salt):$ROOT_HASH"
    # A crash becomes a new start, which counts as a failed try of an update. The last console gets what init says.
    CMDLINE+=" console=tty1 console=ttyS0,115200 loglevel=4 quiet panic=5 oops=panic printk.devkmsg=on"
    CMDLINE+=" systemd.show_status=no systemd.gpt_auto=no lockdown=integrity"
    # The network settings can name an interface, so a newer systemd must not rename it.
    CMDLINE+=" net.naming_scheme=v252"
}
