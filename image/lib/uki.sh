# Kernel, initrd and command line in one signed-or-signable program for UEFI.

uki() {
    step "unified kernel"
    UKI=$WORK/posthouse.efi
    printf '%s' "$CMDLINE" >"$WORK/cmdline"
    printf 'ID=posthouse\nNAME=Posthouse\nPRETTY_NAME="Posthouse %s"\nVERSION_ID=%s\nIMAGE_ID=posthouse\nIMAGE_VERSION=%s\n' \
        "$VERSION" "$VERSION" "$VERSION" >"$WORK/osrel"
    unified "$UKI" "$CMDLINE"
    LOADER=$WORK/loader.efi
    cp "$TREE/usr/lib/systemd/boot/efi/systemd-bootx64.efi" "$LOADER"
    sign_efi "$LOADER"
}

# unified FILE CMDLINE
unified() {
    printf '%s\0' "$2" >"$WORK/cmdline0"
    "$IMAGE/boot/make-uki" "$TREE/usr/lib/systemd/boot/efi/linuxx64.efi.stub" "$1" \
        .osrel="$WORK/osrel" .cmdline="$WORK/cmdline0" .initrd="$INITRD" .linux="$WORK/vmlinuz"
    sign_efi "$1"
}

# Secure Boot with a key of one's own: IMAGE_SB_KEY and IMAGE_SB_CERT name it.
sign_efi() {
    [ -n "${IMAGE_SB_KEY:-}" ] || return 0
    command -v sbsign >/dev/null || die "sbsign (package sbsigntool) is missing"
    sbsign --key "$IMAGE_SB_KEY" --cert "$IMAGE_SB_CERT" --output "$1.signed" "$1"
    mv "$1.signed" "$1"
}
