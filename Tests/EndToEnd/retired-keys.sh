#!/usr/bin/env bash
# After a change of recipients, `backup verify` needs only the new key once the retention span has passed.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
for key in old new other; do age-keygen -o "$WORK/$key.key" 2>/dev/null; done
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" >/dev/null; }
serve() {
    start 1 --backup-to "$WORK/backups" --backup-every 2s --backup-keep 2 --backup-recipient "$(age-keygen -y "$WORK/$1.key")"
    wait_ready
}
verify() { "$PARLEY_BIN" backup verify "$WORK/backups" --identity "$WORK/$1.key"; }
has_backup() { compgen -G "$WORK/backups/ns-$1/*.parley" >/dev/null; }

serve old
for name in idle deleted reused; do
    parley ns create "$name"
    get -X PUT "$(url 1)/ns/$name/kv/key" -d v >/dev/null
    within 20 has_backup "$name"
done
parley ns delete deleted --confirm deleted
parley ns delete reused --confirm reused
end TERM 1
serve new
parley ns create reused
check "the new key is enough" within 60 says "^valid" verify new
check "a deleted namespace is a note" says "^deleted .*not verified" verify new
check "and so is a replaced one" says "^reused .*replaced.*not verified" verify new
end TERM 1
check "a current history needs its key" exits_with 1 verify other
for file in "$WORK"/backups/ns-idle/*; do
    age -d -i "$WORK/new.key" -i "$WORK/old.key" "$file" | age -r "$(age-keygen -y "$WORK/other.key")" >"$WORK/file"
    mv "$WORK/file" "$file"
done
check "even if only one namespace has another" exits_with 1 verify new
