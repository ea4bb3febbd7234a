# SPDX-License-Identifier: Apache-2.0
"""Gives a typed time the caller's zone, because a gateway would read it in its own.

Only the gateway parses and checks times. This module finds just enough to choose the offset.
"""

import re
from datetime import date, datetime, timedelta

from ._errors import Invalid

MONTHS = "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC".split()
TEXT_LENGTH_MAX = 255
COMPACT = re.compile(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)[.,\d]+")
# The groups are the date, the hour, the minute, AM or PM, and the year and zone that follow.
LOCAL_TIME = re.compile(
    r"([^:]*?|.*/\d{4}:)(?<![-+\d])(\d\d?):(\d\d?)[:.,\d]*\s*([AP]M\b)?"
    r"((?: \d{4})?(?: ?[A-Z]{3,5})?(?: \d{4})?)"
)
LOCAL_DATE = re.compile(r"^((?:[A-Z]+,? )?\d{4}[-/]\d\d?[-/]\d\d?|TODAY|YESTERDAY)(?=[ A-Z]*$)")


def day_of(words: str) -> date:
    today = date.today()
    if found := re.search(r"(\d{4})[-/](\d\d?)[-/](\d\d?)", words):
        return date(*map(int, found.groups()))
    name, day, year = (re.search(form, words) for form in ("|".join(MONTHS), r"\d\d?", r"\d{4}"))
    if not name or not day:
        return today - timedelta(days="YESTERDAY" in words)
    month = MONTHS.index(name[0]) + 1
    return date(int(year[0]) if year else today.year - (month > today.month), month, int(day[0]))


def unix_time(time: datetime) -> float:
    """A time that occurs twice is taken, because its `fold` says which one is meant."""
    has_next_day = time.year < date.max.year  # With a fold, Python looks one day ahead.
    if has_next_day and time.replace(fold=0).timestamp() > time.replace(fold=1).timestamp():
        raise Invalid("INVALID", f"the clocks skip the local time {time}; give it in UTC")
    return time.timestamp()


def with_zone(text: str) -> str:
    """Append the offset to a local time, in place of any abbreviation of the local zone."""
    words = COMPACT.sub(r"\1-\2-\3 \4:\5", text.strip().upper()[:TEXT_LENGTH_MAX])
    found = LOCAL_TIME.fullmatch(LOCAL_DATE.sub(r"\1 0:0", words))
    if not found:
        return text
    before, hour, minute, half, after = found.groups()
    hours = int(hour) % 12 + 12 * (half == "PM") if half else int(hour)
    try:
        day = day_of(before + after)
        local = datetime(day.year, day.month, day.day, hours, int(minute))
        moments = [local.replace(fold=fold).astimezone() for fold in (0, 1)]
    except (ValueError, OverflowError, OSError):  # The gateway says what is wrong.
        return text
    if zone := after.strip(" 0123456789"):
        moments = [moment for moment in moments if moment.tzname() == zone]
        if not moments:  # The gateway refuses an abbreviation that it cannot be sure of.
            return text
        text = re.sub(rf"(?i) ?{zone}\b", "", text)
    if moments[0] != moments[-1]:
        raise Invalid("INVALID", f"the local time {text!r} occurs twice or never; add an offset")
    return f"{text.strip()} {moments[0].isoformat()[-6:]}"
