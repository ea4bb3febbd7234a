#!/usr/bin/env bash
# A comment begins with its subject, or with a verb that tells the reader what a function does. This
# rejects the usual openings of those that do not. The node's files also use standard words.
# A citation also says its rule in a few words, as in /* [FR2] no row that was read has expired */.
# The files of the first release are exempt.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
mapfile -t files < <(later_files '*.c' '*.h')

perl -0777 -ne '
    sub complain {
        my ($offset, $text) = @_;
        print "check_comments: $ARGV:", 1 + (substr($_, 0, $offset) =~ tr/\n//), ": $text\n";
        $failed = 1;
    }
    my $literal = qr/"(?:\\.|[^"\\\n])*"|\x27(?:\\.|[^\x27\\])\x27/;
    my $opening = qr/of|it|its|they|their|the same|likewise|else|whether|how|what|who|why|where/i;
    my $label = qr/(?<!")\b(?:[A-Z]{1,3}|[Rr]ules?[\s*]+)\d+\b/;
    my $citation = qr/$label|\b(?:\d+|[\w\/.-]+\.(?:md|[ch])|and|of|see|to)\b|\W/;
    my $in_node = $ARGV =~ m{^(multicast/node|oracle/kvd/replica)/};
    while (m{$literal|/\*(.*?)\*/}gs) {
        my ($offset, $comment) = ($-[0], $1 // "");
        complain($offset, "a comment is only a label; say the rule in a few words")
            if $comment =~ $label && $comment =~ s/$citation//gr eq "";
        next unless $comment =~ /^[\s*]*(?:\[[^]]*\]\s*)?($opening)\b(?!_)/;
        complain($offset, "a comment begins with \"$1\"; name its subject");
    }
    # Strings are output, which programs may read. ORIGIN is the name of a message on the wire.
    my $kept = qr/$literal|wire_origin|as\.origin|\bORIGIN\b|MESSAGE_ORIGIN|PROBLEM_ORIGIN|in[\s*]+doubt/;
    while ($in_node && m{$kept|(?<![A-Za-z])((?i:door|shy|deed|doubt|witness|origin(?!al))[a-z]*)}g) {
        complain($-[0], "\"$1\" is not a standard word; see docs/glossary.md") if defined $1;
    }
    END {
        print "check_comments: ok\n" unless $failed;
        $? = $failed ? 1 : 0;
    }' "${files[@]}"
