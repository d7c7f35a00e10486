# The key that updates are signed with. IMAGE_SIGNING_KEY names the maintainer's; without it one is made in the
# cache, good for trying: machines installed with it trust only updates that were built beside it.

keys() {
    SIGNING_KEY=${IMAGE_SIGNING_KEY:-$CACHE/signing.key}
    SIGNING_PUBLIC=$SIGNING_KEY.pub
    [ -n "${IMAGE_SIGNING_KEY:-}" ] || echo "Signing with a trial key in the cache. For production, see docs/releasing.md." >&2
    [ -e "$SIGNING_KEY" ] || "$(builder)" update new-key "$SIGNING_KEY"
    [ -e "$SIGNING_PUBLIC" ] || die "$SIGNING_PUBLIC is missing"
}

# The program that packs and signs on this machine; also the one for the image, unless that is named.
builder() {
    local profile=release built
    [ -z "$DEBUG" ] || profile=debug
    built=${IMAGE_BUILDER:-$CARGO_TARGET_DIR/$profile/posthouse}
    [ -x "$built" ] || die "$built is missing: build the program first"
    echo "$built"
}
