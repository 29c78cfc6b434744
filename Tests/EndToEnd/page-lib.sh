# shellcheck shell=bash
# Sourced after browser.sh: steps that a user takes in the console.

sees() { check "$1" page until "$2"; }
# press LABEL [ROW]: waits for the button, and clicks it.
press() { page until "all('main ${2:+[data-key=\"$2\"]} button').find((b) => b.textContent.startsWith('$1')).click() ?? true"; }
# fill SELECTOR TEXT [EVENT]
fill() { page until "Object.assign(all('$1')[0], { value: '$2' }).dispatchEvent(new Event('${3:-input}'))"; }
submit() { page until "all('${1:-dialog form}')[0].requestSubmit() ?? true"; }
confirm() { submit "dialog form"; page until '!text("dialog")'; }
dismiss() { page until 'click("dialog [type=button]")'; page until '!text("dialog")'; }
