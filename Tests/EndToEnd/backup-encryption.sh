#!/usr/bin/env bash
# Everything that a node or `parley backup` writes for a recipient is encrypted, and Debian's age decrypts it.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
backups=$WORK/backups
for name in a b c; do age-keygen -o "$WORK/$name.key" 2>/dev/null; done
public() { age-keygen -y "$WORK/$1.key"; }
secret=$(grep -v '^#' "$WORK/a.key")

parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
serve() { start 1 --backup-to "$backups" --backup-every 60s "$@"; wait_ready; }
write() { get -X PUT "$(url 1)/ns/{default,shop}/kv/$1" -d confidential >/dev/null; }
is_complete() { get "$(url 1)/metrics" | grep -x 'parley_backup_lag_seconds 0' >/dev/null; }
opens() { age -d -i "$WORK/$1.key" "$2" 2>/dev/null | "$PARLEY_BIN" backup verify - "${@:3}" >/dev/null 2>&1; } # opens KEY FILE
has_full_backup() { # has_full_backup KEY SUBDIRECTORY
    local file
    for file in "$backups/$2"/*.parley; do opens "$1" "$file" && return; done
    return 1
}
decrypt_all() { # decrypt_all KEY: copies the destination to $WORK/plain
    local file
    mkdir -p "$WORK/plain/ns-shop"
    for file in "$backups"/*.* "$backups"/ns-shop/*; do
        age -d -i "$WORK/$1.key" -o "$WORK/plain/${file#"$backups"/}" "$file" || return
    done
}
rejects() { # rejects TEXT COMMAND...: a usage error that has the text, but not the secret key
    exits_with 2 "$PARLEY_BIN" "${@:2}" 2>"$WORK/error" && grep -q -- "$1" "$WORK/error" &&
        no_match -i "${secret:20:20}" "$WORK/error"
}

node=(serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/unused" --backup-to "$backups")
check "a secret key is no recipient" rejects 'secret key' "${node[@]}" --backup-recipient "$(public b),$secret"
check "nor is its file" rejects 'line 3: this is a secret key' "${node[@]}" --backup-recipients-file "$WORK/a.key"
check "nor is it a file name" rejects 'secret key' "${node[@]}" --backup-recipients-file "$secret"
check "an empty recipient does not mean plaintext" rejects 'is empty' "${node[@]}" --backup-recipient ''
check "SSH keys are named" rejects 'SSH' backup "$WORK/none" --recipient 'ssh-ed25519 AAAA' --endpoints "$(url 1)"

PARLEY_BACKUP_RECIPIENT="$(public a), $(public b)" serve
parley ns create shop >/dev/null
within 20 is_complete
write scheduled
within 20 is_complete
write final
end TERM 1
check "no value is readable at the destination" no_match -r confidential "$backups"
check "age decrypts every file" decrypt_all b
check "the first recipient can decrypt too" has_full_backup a ns-shop
oldest() { compgen -G "$WORK/plain/$1/*.parley" | sort | sed -n 1p; }
same "the decrypted files restore all writes of both namespaces" 2 \
    "$("$PARLEY_BIN" restore "$(oldest .)" --namespace "shop=$(oldest ns-shop)" --at "$(date -u +%FT%T.%3NZ)" --assume-idle \
        --name n1 --data-dir "$WORK/restored" 2>&1 | grep -c ': 2 keys')"

printf '# on call\r\n%s\r\n' "$(public c)" | iconv -t UTF-16 >"$WORK/recipients.txt"
serve --backup-recipients-file "$WORK/recipients.txt"
check "a new recipient gets a full backup" within 20 has_full_backup c .
check "also of a namespace" within 20 has_full_backup c ns-shop

# The store is larger than what the command keeps in memory.
head -c 1000000 /dev/urandom >"$WORK/value"
get -X PUT "$(url 1)/ns/shop/kv/large[1-20]" --data-binary "@$WORK/value" >/dev/null
parley backup "$WORK/all.parley" --recipient "$(public a)" --recipients-file "$WORK/recipients.txt" >/dev/null
check "a manual archive is encrypted" opens a "$WORK/all.parley"
check "for each recipient" opens c "$WORK/all.parley"
check "and for no other key" exits_with 1 age -d -i "$WORK/b.key" -o "$WORK/none" "$WORK/all.parley"
TMPDIR=$WORK/missing parley backup - --ns shop --recipient "$(public b)" >"$WORK/shop.parley" 2>/dev/null
check "a backup to a pipe is encrypted, and needs no temporary directory" opens b "$WORK/shop.parley"
