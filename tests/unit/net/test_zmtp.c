/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of parsing ZMTP in pieces of every size. test_net.c checks that libzmq agrees. */
#include "tests/support/cases.h"
#include "tests/support/zmtp_story.h"

#define BYTES(text) kv_slice_of(text, sizeof(text) - 1)

/* The parts of a DEALER's hello end at these offsets. */
enum { NOTHING = 0, SIGNATURE = 10, VERSION = 12, GREETING = 64, READY = 94 };

static void assert_story(size_t behind, kv_slice rest, const char *expected)
{
    struct kv_buffer bytes = {0};
    kv_buffer_append(&bytes, zmtp_hello(ZMTP_DEALER).data, behind);
    kv_buffer_append(&bytes, rest.data, rest.size);
    for (size_t piece = 1; piece <= bytes.size; piece++) {
        struct kv_buffer story = zmtp_story(kv_buffer_slice(&bytes), piece);
        kv_buffer_append(&story, "", 1);
        assert_string_equal((char *)story.data, expected);
        kv_buffer_close(&story);
    }
    kv_buffer_close(&bytes);
}

CASE(frames_are_short_long_or_empty)
{
    assert_story(READY, BYTES("\0\3one\0\0\2\0\0\0\0\0\0\0\3two"), "RFoneFFtwo");
}

CASE(a_message_of_several_parts_is_passed_over)
{
    assert_story(READY, BYTES("\1\1a\1\0\0\1b\0\2ok"), "RXFok");
}

CASE(the_empty_part_of_a_req_socket_is_taken_off)
{
    assert_story(GREETING, BYTES("\4\31\5READY\13socket-TYPE\0\0\0\3REQ\1\0\0\2ok\0\2no"), "RFokX");
}

CASE(a_ping_is_answered_with_its_context)
{
    uint8_t room[ZMTP_PONG_BYTES_MAX];
    assert_story(READY, BYTES("\4\11\4PING\0\0hi\4\4\3NEW"), "RPhi");
    assert_true(kv_slice_equal(zmtp_pong(BYTES("hi"), room), BYTES("\4\7\4PONGhi")));
}

CASE(a_stranger_is_known_at_its_first_wrong_byte)
{
    assert_story(NOTHING, BYTES("G"), "B");
    assert_story(SIGNATURE, BYTES("\2"), "B");
    assert_story(VERSION, BYTES("C"), "B");
    assert_story(GREETING, BYTES("\0"), "B");
    assert_story(GREETING, BYTES("\4\10\5READY\13S"), "B");
    assert_story(GREETING, BYTES("\4\31\5READY\13Socket-Type\0\0\0\3PUB"), "U");
}

CASE(a_length_is_refused_before_its_bytes_come)
{
    assert_story(READY, BYTES("\2\0\0\0\0\0\200\0\0"), "R");
    assert_story(READY, BYTES("\2\0\0\0\0\0\200\0\1"), "RB");
    assert_story(GREETING, BYTES("\6\0\0\0\0\0\0\4\1"), "B");
}

CASES_MAIN(NULL, NULL)
