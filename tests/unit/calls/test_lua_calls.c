/* SPDX-License-Identifier: Apache-2.0 */
/* Lua procedures in real processes: the functions of `kv`, JSON, and the errors for mistakes. */
#include <stdlib.h>

#include "multicast/wire/level.h"
#include "partition/engine/old_logs.h"
#include "tests/unit/calls/lua_fixture.h"

struct example {
    const char *body, *argument, *part;
};

#define assert_examples(examples) assert_all(examples, sizeof(examples) / sizeof *(examples))

static void assert_all(const struct example *examples, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        assert_has(fixture_run(examples[i].body, examples[i].argument), examples[i].part);
    }
}

static void borrow(struct calls_batch *batch, const char *key, bool is_writable)
{
    batch->loans = kv_alloc(sizeof *batch->loans);
    batch->loans[0] =
        (struct calls_loan){.row.key = kv_slice_of_text(key), .is_writable = is_writable};
    batch->loan_count = 1;
}

CASE(a_call_sees_the_writes_of_earlier_calls_and_its_own)
{
    fixture_put("{t}n", "9007199254740993");
    fixture_load("function f() kv.put('n', kv.get('n') + 1) return kv.get('{t}n') end");
    fixture_start(fixture_batch("p.f", "", 3));
    assert_string_equal(fixture_finish(), "OK 9007199254740994");
    assert_int_equal(strtoll(fixture_get("{t}n"), NULL, 10),
                     9007199254740993 + fixture_count_run());
    assert_string_equal(fixture_run("kv.remove('n') return kv.get('n')", ""), "OK null");
    assert_null(fixture_get("{t}n"));
}

/* Otherwise a first run of the replaced program could still take effect after this batch. */
CASE(the_outcome_of_a_batch_names_the_version_of_its_programs)
{
    fixture_load("function f() return 1 end");
    struct calls_batch *batch = fixture_batch("p.f", "", 1);
    batch->level = REPLAY_LEVEL_RESULTS;
    fixture_start(batch);
    assert_string_equal(fixture_finish(), "OK 1");
    assert_int_not_equal(fixture.table.version, 0);
    assert_int_equal(fixture.outcome.version, fixture.table.version);
}

CASE(json_values_come_back_unchanged)
{
    static const char *const texts[] = {"9223372036854775807",
                                        "-9223372036854775808",
                                        "2.0",
                                        "-0.0",
                                        "0.1",
                                        "1e+100",
                                        "0.30000000000000004",
                                        "[]",
                                        "{}",
                                        "[null,1,null]",
                                        "{\"\":false,\"a\":{},\"b\":[true,[]]}",
                                        "\"\\\"\\\\\\n\\u0000\xc3\xa9\xf0\x9f\x98\x80\""};
    fixture_load("function f(a) kv.put('x', a) return kv.get('x') end");
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        assert_string_equal(fixture_call("p.f", texts[i]) + strlen("OK "), texts[i]);
        assert_string_equal(fixture_get("{t}x"), texts[i]);
    }
    assert_string_equal(
        fixture_call("p.f", " {\"b\":\"\\ud83d\\ude00\\/\", \"a\":1E2,\"c\":null}\r\n"),
        "OK {\"a\":100.0,\"b\":\"\xf0\x9f\x98\x80/\"}");
}

CASE(what_json_cannot_express_is_an_error)
{
    static const struct example examples[] = {
        {"return {x = 0/0}", "",
         "DECLINED p.lua:1: the result cannot be JSON: its field 'x' has NaN"},
        {"\nkv.put('k', 1/0)", "",
         "p.lua:2: the value for '{t}k' cannot be JSON: it has an infinite"},
        {"return {1, nil, 3}", "", "an array with gaps"},
        {"return {1, x = 2}", "", "mixes"},
        {"a[1] = 1 return a", "{}", "mixes"},
        {"return {[1.5] = 1}", "", "neither a string nor a position"},
        {"return {[0] = 1}", "", "neither a string nor a position"},
        {"return '\\xff'", "", "not UTF-8; store bytes with kv.put_bytes"},
        {"return {f}", "", "a function"},
        {"local t = {} t[1] = t return t", "", "contains itself"},
        {"return kv.object()", "", "OK {}"},
        {"kv.put(7.0, 1)", "", "a float"},
        {"", "ann",
         "DECLINED p.lua:1: the argument is not valid JSON: unexpected character at byte 1"},
        {"", "[1,]", "at byte 4"},
        {"", "01", "at byte 2"},
        {"", "{\"a\":", "ends too early"},
        {"", "9223372036854775808", "more than 64 bits at byte 1; use a smaller number"},
        {"", "1e999", "too large"},
        {"", "\"\\ud800\"", "surrogate"},
        {"", "\"\xc0\x80\"", "not UTF-8"},
        {"return kv.get('raw')", "", "the row 'raw' is not valid JSON"},
        {"return kv.list('r')", "", "{bytes = true}"},
        {"return kv.get_bytes('raw')", "", "OK \"plain\""}};
    fixture_put("{t}raw", "plain");
    assert_examples(examples);
}

CASE(a_mistake_names_its_line_and_changes_nothing)
{
    static const struct example examples[] = {
        {"kv.put('x', 1)\nreturn a.b", "", "DECLINED p.lua:2: attempt to index a nil value"},
        {"kv.put('x', 1)\nassert(false, 'no')", "", "DECLINED p.lua:2: no"},
        {"kv.put('x', 1)\nerror({f})", "", "DECLINED p.lua:2: the procedure has raised"},
        {"kv.put('x', 1)\nerror({code = 7})", "", "DECLINED p.lua:2: {\"code\":7}"},
        {"error(setmetatable({}, {__tostring = print}))", "", "give 'error' a string"},
        {"kv:put('x', 1)", "", "write 'kv.' and not 'kv:'"},
        {"kv.put('x', 1)\nerror(42)", "", "DECLINED p.lua:2: 42"},
        {"kv.put('x', 1) return nil, 'no'", "", "DECLINED p.lua:1: the procedure has returned nil"},
        {"kv.put('x', 1) return false, 7", "", "use kv.refuse"},
        {"kv.put('x', 1, {ttl = 60})", "", "the options are ttl_ms and keep_ttl"},
        {"kv.put('x', 1, {}, 60)", "", "kv.put takes a name, a value and a table of options"},
        {"kv.put('x', ('a'):gsub('a', 'b'))", "", "put parentheses around"},
        {"kv.remove('a', 'b')", "", "kv.remove takes one name, but got 2"},
        {"kv.wait('a', 100)", "", "DECLINED p.lua:1: too many arguments"},
        {"kv.put('x', 1) pcall(kv.refuse, 'no') return 1", "", "DECLINED no"},
        {"kv.put('x', 1) pcall(kv.wait, 'job') return 1", "", "PARKED job"},
        {"\nkv.put('{u}x', 1)\nkv.put('x', 1)", "",
         "DECLINED p.lua:2: the procedure writes the key"},
        {"\n\npcall(kv.get, '{u}x')", "", "DECLINED p.lua:3: the procedure reads the key '{u}x'"},
        {"return amuont", "", "p.lua:1: 'amuont' is not defined"},
        {"total = 1", "", "cannot set the global 'total'"},
        {"f = 1", "", "cannot set the global 'f'"},
        {"kv.set('x', 1)", "", "'kv.set' is not defined"},
        {"kv.put('x')", "", "use kv.remove"},
        {"kv.get(nil)", "", "a name must be a string or an integer, but this one is nil"},
        {"kv.get('a', 'b')", "", "one list"},
        {"kv.get('a\\0b')", "", "zero byte"},
        {"kv.get(('x'):rep(478))", "", "at most 480 bytes"},
        {"kv.list('', {limt = 1})", "", "the options are"},
        {"kv.list('{u}')", "", "own tag"}};
    assert_examples(examples);
    assert_null(strstr(fixture_run("kv.put(1.5, 1)", ""), "not 'kv:'"));
    assert_null(fixture_get("{t}x"));
    assert_string_equal(fixture_call("p.g", ""), "UNSUPPORTED");
    assert_string_equal(fixture_call("p.print", ""), "UNSUPPORTED");
    assert_string_equal(fixture_call("dropped.f", ""), "UNSUPPORTED");
}

CASE(a_number_that_would_come_back_as_another_is_an_error)
{
    static const struct example examples[] = {
        {"", "1.234567890123456789", "more digits than a float keeps at byte 1"},
        {"", "[9007199254740993.0]", "more digits than a float keeps at byte 2"},
        {"", "1234567890123456.7", "more digits"},
        {"", "98765432109876.51", "more digits"},
        {"", "1e-400", "more digits"},
        {"", "1.2345e-323", "more digits"},
        {"kv.put('r', kv.get('r'))", "", "the row 'r' does not fit Lua's numbers"},
        {"return a", "[1.50000000000000000000,0.00000000000000000000125,0e-400]",
         "OK [1.5,1.25e-21,0.0]"},
        /* These are floats as other programs print them. */
        {"return a == 0.1", "0.10000000000000001", "OK true"},
        {"return a == 31.572519083969465", "31.572519083969465", "OK true"},
        {"return a.x == -85.39895629882813", "{\"x\":-85.39895629882813}", "OK true"},
        {"return a == 1.2345678901234567e25", "1.2345678901234567e25", "OK true"},
        {"return a == 2^-44", "5.684341886080802e-14", "OK true"},
        {"return a == 2^-1074", "5e-324", "OK true"},
        {"for i = 1, 900 do local x = math.random() * 2.0^math.random(-1074, 1023)\n"
         "kv.put('x', x) assert(kv.get('x') == x) end",
         "", "OK null"}};
    fixture_put("{t}r", "{\"rate\":1.234567890123456789}");
    assert_examples(examples);
}

CASE(a_table_whose_values_are_behind_its_metatable_is_an_error)
{
    static const struct example examples[] = {
        {"kv.put('x', setmetatable({}, {__index = a}))", "{\"n\":5}", "metatable"},
        {"return {s = setmetatable({m = 1}, {__index = a})}", "{\"n\":5}", "'s' has a table with"},
        {"return setmetatable({}, {__index = setmetatable({}, {__index = a})})", "[1]",
         "metatable"},
        {"return setmetatable({}, {__index = function(_, k) return a[k] end})", "[1]", "metatable"},
        {"return setmetatable({}, {__pairs = function() return next, a end})", "[1]", "metatable"},
        {"kv.put('x', 1, setmetatable({}, {__index = {ttl_ms = 5}}))", "", "metatable"},
        {"kv.get(setmetatable({}, {__index = a}))", "[1]", "metatable"},
        {"return setmetatable({n = 1}, {__index = a})", "{\"n\":5}", "OK {\"n\":1}"},
        {"local C = {MAX = 9, f = f} C.__index = C return setmetatable({n = 1}, C)", "",
         "OK {\"n\":1}"},
        {"local C = {f = f} C.__index = C return setmetatable({}, setmetatable(C, C))", "",
         "OK []"},
        {"return setmetatable({n = 1}, {__index = function() return 0 end})", "", "OK {\"n\":1}"}};
    assert_examples(examples);
    assert_null(fixture_get("{t}x"));
}

CASE(json_may_have_a_byte_order_mark)
{
    fixture_put("{t}n", "\xef\xbb\xbf[2]");
    assert_string_equal(fixture_run("return a.n + kv.get('n')[1]", "\xef\xbb\xbf{\"n\":7}"),
                        "OK 9");
    assert_has(fixture_run("", "\xff\xfe{"), "UTF-16");
}

CASE(an_error_shows_its_object_and_its_callers)
{
    static const struct example examples[] = {
        {"\nerror(setmetatable({t = 'no stock'}, {__tostring = function(e) return e.t end}))", "",
         "DECLINED p.lua:2: no stock"},
        {"error(setmetatable({}, {__tostring = error}))", "", "give 'error' a string"},
        {"error(setmetatable({}, {__tostring = function() kv.put('x', 1) return 'no' end}))", "",
         "DECLINED p.lua:1: no"},
        {"local function g(n) if n == 0 then error('deep') end g(n - 1) end\ng(99)", "",
         "line 1 in g, ...)"}};
    assert_examples(examples);
    assert_null(fixture_get("{t}x"));
    fixture_load("local function check() error('no') end\n"
                 "local function pay() check() end\n"
                 "function f() pay() end");
    assert_string_equal(fixture_call("p.f", ""),
                        "DECLINED p.lua:1: no (in check, from line 2 in pay, from line 3)");
}

CASE(the_top_level_may_test_for_a_feature_but_a_call_stays_strict)
{
    fixture_load("local spread = unpack or table.unpack\n"
                 "local has_bits = pcall(require, 'bit')\n"
                 "local clock, io, later = os and os.clock, io, kv.later\n"
                 "Money = Money or {}\n"
                 "function f() return {spread({42}), has_bits, Money} end\n"
                 "function typo() return Mony end\n"
                 "function time() return os.time() end\n"
                 "function kept() io.write('a') end");
    assert_string_equal(fixture_call("p.f", ""), "OK [42,false,[]]");
    assert_has(fixture_call("p.typo", ""), "p.lua:6: 'Mony' is not defined");
    assert_has(fixture_call("p.time", ""), "p.lua:7: 'os' is not available");
    assert_has(fixture_call("p.kept", ""), "'io' is not available");
    const struct calls_check check = fixture_check("\nlocal json = require('json')");
    assert_has(check.text, "'require' is not available");
}

CASE(the_top_level_may_take_a_withheld_function_that_it_does_not_call)
{
    fixture_load("local yield, time = coroutine.yield, os.time\n"
                 "local io = io\n"
                 "local write, trace = io.write, debug and debug.traceback\n"
                 "function f() return trace == nil end\n"
                 "function now() return time() end");
    assert_string_equal(fixture_call("p.f", ""), "OK true");
    assert_has(fixture_call("p.now", ""), "p.lua:5: 'os' is not available");
    const struct calls_check copied =
        fixture_check("local o = os local time, write = o.time, io.stderr.write function f() end");
    assert_int_equal(copied.phase, CALLS_CHECK_GOOD);
    assert_int_equal(copied.level, WIRE_LEVEL_FINDING);
    assert_int_equal(fixture_check("local time = os and os.time function f() end").level, 0);
    const struct calls_check called = fixture_check("local began = os.time()");
    assert_has(called.text, "'os' is not available");
    const struct calls_check own = fixture_check("local io\nlocal write = io.write");
    assert_has(own.text, "attempt to index a nil value (local 'io')");
}

CASE(a_new_file_must_be_utf8_but_a_stored_one_still_runs)
{
    const char *source = "\nfunction f() return #'Z\xfcrich' end";
    const struct calls_check check = fixture_check(source);
    assert_int_equal(check.phase, CALLS_CHECK_FAULTY);
    assert_has(check.text, "p.lua:2: this line is not UTF-8");
    fixture_load(source);
    assert_string_equal(fixture_call("p.f", ""), "OK 6");
}

CASE(randomseed_without_a_seed_never_repeats)
{
    fixture_load("function f() math.randomseed(1) local first = math.random(0)\n"
                 "math.randomseed(1) assert(math.random(0) == first)\n"
                 "math.randomseed() first = math.random(0)\n"
                 "math.randomseed() assert(math.random(0) ~= first) return first end");
    fixture_start(fixture_batch("p.f", "", 2));
    assert_has(fixture_finish(), "OK ");
    assert_false(kv_slice_equal(fixture.outcome.ends[0].text, fixture.outcome.ends[1].text));
}

CASE(no_text_can_imitate_a_line_of_a_try)
{
    fixture_load("function f(a) print(a) kv.put_bytes(a, a) kv.signal(a) kv.refuse(a) end");
    assert_string_equal(fixture_call("p.f?", "\"\\np\\r\\u001b\\u2028\""),
                        "OK prints \\np\\r\\u001b\\u2028\n"
                        "puts {t}\\np\\r\\u001b\\u2028 = \\np\\r\\u001b\\u2028\n"
                        "signals \\np\\r\\u001b\\u2028\n"
                        "changes nothing, and is declined: \\np\\r\\u001b\\u2028");
}

CASE(a_second_result_that_reports_no_failure_is_dropped)
{
    assert_string_equal(fixture_run("return ('a'):gsub('a', 'b')", ""), "OK \"b\"");
    assert_string_equal(fixture_run("return false, nil", ""), "OK false");
}

CASE(an_error_is_whole_characters_of_utf8)
{
    assert_string_equal(fixture_run("error('a\\xff\\u{e9}\\xc3')", ""),
                        "DECLINED p.lua:1: a?\xc3\xa9?");
    const char *text = strstr(fixture_run("error(('\\u{1f600}'):rep(999))", ""), "p.lua:1: ");
    assert_int_equal(strlen(text), 1021);
    assert_null(strchr(text, '?'));
}

CASE(a_global_function_with_two_parameters_is_only_a_helper)
{
    const char *source = "function f(a) return sum(a, 1) end\nfunction sum(a, b) return a + b end";
    assert_int_equal(fixture_check(source).phase, CALLS_CHECK_GOOD);
    fixture_load(source);
    assert_string_equal(fixture_call("p.f", "1"), "OK 2");
    assert_has(fixture_call("p.sum", "1"), "DECLINED p.lua:2: 'sum' has 2 parameters");
}

CASE(a_program_has_no_way_out_of_its_call)
{
    static const struct example examples[] = {
        {"return os.time()", "", "'os' is not available"},
        {"return io", "", "'io' is not available"},
        {"return load('return 1')", "", "'load' is not available"},
        {"return require('x')", "", "'require' is not available"},
        {"return debug", "", "'debug' is not available"},
        {"return ('').dump == nil and string.dump == nil", "", "OK true"},
        {"setmetatable({}, {__gc = f})", "", "cannot have finalizers"},
        {"return setmetatable({}, {__index = {x = 1}}).x", "", "OK 1"}};
    assert_examples(examples);
}

CASE(nothing_outlives_a_call)
{
    fixture_load("local n, seen = 0, {}\n"
                 "function f(a) n = n + 1 seen[#seen + 1] = a\n"
                 "  local before = {n, seen, rawget(_G, 'g') or 0, string.s or 0, ('a'):upper()}\n"
                 "  rawset(_G, 'g', a) string.s = a getmetatable('').__index = {}\n"
                 "  return before end");
    assert_string_equal(fixture_call("p.f", "7"), "OK [1,[7],0,0,\"A\"]");
    assert_string_equal(fixture_call("p.f", "8"), "OK [1,[8],0,0,\"A\"]");
}

CASE(each_call_has_its_own_random_numbers_and_the_time_of_its_batch)
{
    fixture_load("function f() return math.random(0) end");
    fixture_start(fixture_batch("p.f", "", 2));
    assert_has(fixture_finish(), "OK ");
    assert_false(kv_slice_equal(fixture.outcome.ends[0].text, fixture.outcome.ends[1].text));
    assert_string_equal(fixture_run("return {kv.now_ms(), kv.tag()}", ""),
                        "OK [1700000000123,\"{t}\"]");
}

CASE(lists_and_listings_give_the_rows_that_were_asked_for)
{
    static const char *const program =
        "local names = {} for i, row in ipairs(kv.list(a[1], a[2])) do\n"
        "names[i] = row.name assert(kv.get(row.name) == row.value) end return table.concat(names, "
        "' ')";
    static const char *const listings[][2] = {
        {"[\"j/\"]", "OK \"j/1 j/2 j/3\""},
        {"[\"{t}j/\",{\"limit\":1}]", "OK \"j/1\""},
        {"[\"j/\",{\"reverse\":true,\"limit\":2}]", "OK \"j/3 j/2\""},
        {"[\"j/\",{\"after\":\"j/1\"}]", "OK \"j/2 j/3\""},
        {"[\"j/\",{\"after\":\"\"}]", "OK \"j/1 j/2 j/3\""},
        {"[\"j/\",{\"after\":\"j/2\",\"reverse\":true}]", "OK \"j/1\""},
        {"[\"j/\",{\"after\":\"z\",\"reverse\":true}]", "OK \"j/3 j/2 j/1\""},
        {"[\"j/\",{\"after\":\"\",\"reverse\":true}]", "OK \"\""},
        {"[\"\",{\"after\":\"j/2\",\"reverse\":true}]", "OK \"j/1 a\""},
        {"[\"\",{\"after\":\"j/3\"}]", "OK \"k {t}{x}\""}};
    static const char *const keys[] = {"{t}a", "{t}j/1", "{t}j/2", "{t}j/3",
                                       "{t}k", "{t}{x}", "{u}a"};
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        fixture_put(keys[i], "1");
    }
    for (size_t i = 0; i < sizeof listings / sizeof *listings; i++) {
        assert_string_equal(fixture_run(program, listings[i][0]), listings[i][1]);
    }
    assert_string_equal(fixture_run("kv.put('b', 2) return kv.get({'a', 'b', 'c', '{t}k'})", ""),
                        "OK {\"a\":1,\"b\":2,\"{t}k\":1}");
    assert_has(fixture_run("for i = 1, 1000 do kv.put(i, i) end return #kv.list()", ""),
               "1000 rows or more; give it a limit");
}

CASE(a_borrowed_key_is_written_only_if_it_was_borrowed_for_that)
{
    fixture_put("{u}x", "1");
    fixture_load("function f() kv.put('{u}x', kv.get('{u}x') + 1) end");
    for (int is_writable = 0; is_writable <= 1; is_writable++) {
        struct calls_batch *batch = fixture_batch("p.f", "", 1);
        borrow(batch, "{u}x", is_writable);
        fixture_start(batch);
        assert_has(fixture_finish(), is_writable ? "OK" : "borrowed only for reading");
        assert_string_equal(fixture_get("{u}x"), is_writable ? "2" : "1");
    }
}

CASE(a_declared_row_that_is_locked_stops_only_a_call_that_uses_it)
{
    struct kv_buffer names = {0};
    wire_call_add_name(&names, kv_slice_of_text("locked"), false);
    wire_call_add_name(&names, kv_slice_of_text("free"), false);
    fixture_put("{t}free", "1");
    fixture_load("function f(a) return kv.get(a) end");
    for (int uses = 0; uses <= 1; uses++) {
        struct calls_batch *batch = fixture_batch("p.f", uses ? "\"locked\"" : "\"free\"", 1);
        batch->calls[0].asked.names = kv_buffer_slice(&names);
        batch->spared = wire_spared_copy(
            &(struct wire_spared){.count = 1, .keys = (kv_slice[]){kv_slice_of_text("{t}locked")}});
        fixture_start(batch);
        assert_string_equal(fixture_finish(), uses ? "LOCKED" : "OK 1");
    }
    kv_buffer_close(&names);
}

static struct {
    bool (*read)(const struct calls_batch *batch, kv_slice key, kv_slice *ret);
    uint32_t reads;
} spy;

static bool count_and_read(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    assert_true(kv_slice_equal(wire_tag_of(key), batch->tag));
    assert_false(wire_spared_has(&batch->spared, key));
    spy.reads++;
    return spy.read(batch, key, ret);
}

/* [LP21, LP24] Each argument names a row, which the call counts up, and then what else it does. */
CASE(calls_that_a_process_runs_together_give_the_results_of_one_by_one)
{
    static const char *const arguments[] = {
        "[1]", "[2]", "[1,\"refuse\"]", "[3]", "[1]", "[1,\"{u}x\"]", "[1]", "[4]", "[2,\"add\"]",
        "[2]", "[5]", "[3,\"locked\"]", "[3]"};
    enum { COUNT = sizeof arguments / sizeof *arguments };
    fixture_load(
        "function f(a) local name = 'r' .. a[1]; local n = (kv.get(name) or 0) + 1\n"
        "kv.put(name, n)\n"
        "if a[2] == 'refuse' then kv.refuse('no') elseif a[2] == 'add' then kv.add(name, 10)\n"
        "elseif a[2] then kv.put(a[2], 1) end return n end");
    for (uint32_t done = 0; done < COUNT; done += fixture_count_run()) {
        struct calls_batch *batch = fixture_batch("p.f", "", COUNT - done);
        for (uint32_t i = done; i < COUNT; i++) {
            batch->calls[i - done].asked.argument = kv_slice_of_text(arguments[i]);
        }
        batch->spared = wire_spared_copy(
            &(struct wire_spared){.count = 1, .keys = (kv_slice[]){kv_slice_of_text("{t}locked")}});
        spy.read = batch->read;
        batch->read = count_and_read;
        fixture_start(batch);
        (void)fixture_finish();
    }
    assert_true(spy.reads >= 5);
    static const char *const sums[] = {"3", "13", "2", "1", "1"};
    for (size_t i = 0; i < sizeof sums / sizeof *sums; i++) {
        assert_string_equal(fixture_get((char[]){'{', 't', '}', 'r', (char)('1' + i), '\0'}),
                            sums[i]);
    }
}

CASE(a_call_that_ends_its_process_costs_the_others_of_its_batch_nothing)
{
    fixture_load(
        "function f(a) kv.put('n', (kv.get('n') or 0) + 1) return a and ('x'):rep(1 << 27) end");
    struct calls_batch *batch = fixture_batch("p.f", "", 5);
    batch->calls[1].asked.argument = kv_slice_of_text("1");
    fixture_start(batch);
    assert_string_equal(fixture_finish(), "OK null");
    assert_int_equal(fixture.outcome.ends[1].verdict, WIRE_VERDICT_TOO_LARGE);
    assert_int_equal(strtol(fixture_get("{t}n"), NULL, 10), fixture_count_run() - 1);
}

CASE(a_try_reports_what_would_happen_and_changes_nothing)
{
    fixture_load("function f(a) print('got', a) kv.put('x', {1}) kv.remove('y') kv.signal('s')\n"
                 "if a.waits then kv.wait('s') end return 1 // a.n end\n"
                 "function loud() for i = 1, 1e6 do print(i) end return 1 end");
    assert_string_equal(
        fixture_call("p.f?", "{\"n\":1}"),
        "OK prints got {\"n\":1}\nputs {t}x = [1]\nremoves {t}y\nsignals s\nreturns 1");
    assert_int_equal(fixture.changed_rows + fixture.outcome.ends[0].signals.size, 0);
    assert_has(fixture_call("p.f?", "{\"n\":0}"), "s\nchanges nothing, and fails: p.lua:2: ");
    assert_has(fixture_call("p.f?", "{\"waits\":true}"), "s\nchanges nothing, and waits for s");
    assert_has(fixture_call("p.loud?", ""), "only the first 64 KiB)\nreturns 1");
    assert_string_equal(fixture_call("p.f", "{\"n\":1}"), "OK 1");
    assert_int_equal(fixture.changed_rows, 2);
    assert_int_not_equal(fixture.outcome.ends[0].signals.size, 0);
}

CASE(the_mode_verify_declines_a_call_and_names_the_remedy)
{
    fixture_load("function f() end");
    struct calls_batch *batch = fixture_batch("p.f", "", 1);
    batch->plan.programs.are_refused = true;
    fixture_start(batch);
    const char *answer = fixture_finish();
    assert_has(answer, "DECLINED a Lua procedure cannot run in the mode verify");
    assert_has(answer, "kvctl procedures mode");
}

FIXTURE_MAIN
