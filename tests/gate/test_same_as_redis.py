"""Random pipelines get the same replies from kvgate as from Redis, whichever way they take.

KV_SEEDS: how many. KV_REDIS: another server than Debian's, such as Valkey."""
import os
import random
import subprocess

from rig import Case, Wire, kvctl, pack, until

SERVER = os.environ.get("KV_REDIS", "redis-server")
IS_VALKEY = "valkey" in os.path.basename(SERVER)

# K key, V value, N integer, S score, B bound, T time that outlasts the test; a|b one of them, a+b both.
FORMS = """get K; set K V; set K V nx|xx|get|keepttl|ex+T|px+T|pxat+T|exat+1|ex+0|ex |get|nx|keepttl; setex|psetex K T V; setnx|getset|append K V;
getdel|strlen|type|persist|incr|decr K; getex K |persist|pxat+T|ex+-1; mget|del|exists|unlink|touch K K |K; mset|msetnx K V K V|V|V|;
incrby|decrby K V; incrbyfloat K S; getrange|substr K N N; setrange K N V; getbit K N; setbit K N 0|1|2;
lcs K K |len|idx|idx+withmatchlen |minmatchlen+2; rename|renamenx K K; copy K K |replace|db+0; expire K -1|x|T |nx|xx;
hset|hmset|hsetnx K V V |V+V; hget|hexists|hdel|hstrlen K V; hmget K V V; hgetall|hkeys|hvals|hlen K; hincrby K V V; hincrbyfloat K V N;
sadd|srem K V V; sismember K V; smembers|scard K; lpush|rpush K V |V; lpop|rpop K |N; lrange|ltrim K N N; lindex K N; llen K;
zadd K ||nx|xx|gt|lt |ch|incr S V |S+V; zincrby K S V; zrem|zscore K V; zcard K; zrange|zrevrange K N N |withscores;
zrangebyscore|zrevrangebyscore K B B |withscores |limit+N+N; zcount|zremrangebyscore K B B; ping |V; nonsense V;
pexpireat timed T |nx|xx|gt|lt; pexpiretime|expiretime|persist|incr timed; set timed 1 |keepttl|pxat+T; append timed 1;
lpushx|rpushx K V; lset K N V; linsert K before|after V V; lrem K N V; lpos K V |rank+N|count+N|maxlen+N; rpoplpush K K;
lmove K K left|right left|right; lmpop 2 K K left|right |count+N; zmpop 2 K K min|max |count+N; zpopmin|zpopmax K |N; smove K K V;
smismember|zmscore K V V; sinterstore|sunionstore|sdiffstore K K K; sintercard 2 K K |limit+N; zrank|zrevrank K V; zremrangebyrank K N N;
zunion|zinter|zdiff 2 K K |weights+S+S |aggregate+min|aggregate+max |withscores; zunionstore|zinterstore|zdiffstore K 2 K K;
zrangestore K K N N |rev; xadd K |maxlen+N I V V; xrange|xrevrange K I|-|(1 I|9 |count+N; xdel K I; xlen K; xtrim K minid+I; xread streams K I;
move K 0|1; select 0|0|1;
multi; exec; exec; exec; discard|unwatch""".split(";")
# R index, F type of a field, O its offset, X its value. Versions of Redis differ on a bad range of an absent key, so there is none.
BIT_FORMS = """set K V; del K; rpush K V; get K; get K; setbit K R 0|1; getbit K R; bitcount K; bitcount K R R |bit|byte; bitpos K 0|1|2|x |R;
bitpos K 0|1 R R |bit|byte; bitop and|or|xor|not|nand K K |K|K+K; bitfield|bitfield_ro K |get+F+O |get+F+O|get+F|overflow+x|set+F+O+X;
bitfield K |overflow+sat|overflow+fail|overflow+wrap set|incrby F O X |overflow+sat|overflow+fail incrby F O X get F O;
bitfield K overflow sat|fail|wrap incrby F 0 X; pexpireat K T; pexpiretime K; multi; exec; exec""".split(";")
# Q stream, G group, C consumer, E entry, A age in ms, W value that may need a page.
GROUP_FORMS = """xadd Q 1-* f W; xadd Q 1-* f W; xadd Q 1-* f W; xadd Q 1-* f W; xadd Q 1-* f W; xdel Q E; xtrim Q maxlen 9|30;
xgroup create Q G $|0|E |mkstream|mkstream+entriesread+N|x; xgroup setid Q G $|0|E|-|x; xgroup createconsumer|delconsumer Q G C;
xgroup destroy|create|x Q|Q|Q G|x|x|x; xreadgroup group G C |count+N||noack streams Q >|>|>|E|0|$; xreadgroup group G C count 2 streams Q >;
xreadgroup group G C |count+1 streams Q Q >|0 >|E; xack Q G E |E|E; xpending Q G; xpending Q G |idle+A -|E|(1-3 E|1 N|9|99 |C;
xclaim Q G C A E |E|E+E |idle+2000000|idle+8000000|time+-1 |retrycount+N |force|justid|force+justid|lastid+E|x;
xautoclaim Q G C A -|E|(1-3 |count+N |justid; xinfo groups|stream Q; xinfo consumers Q G; xinfo stream Q full |count+N;
xread |noack|group+g+c streams Q >|E; copy|rename Q Q|x|x|x; del x; multi; exec; exec; exec""".split(";")
# Only Valkey 9 has all of these.
NEWER_FORMS = """set K V; set K V ifeq V |get|nx|xx|keepttl|ifeq+V; set K V nx|xx|get ifeq V; set K V ifeq; delifeq K V; get K; del K; ttl K;
zadd K S V; zrank|zrevrank K V |withscore|x|withscore+x; hset K x V; hscan K 0 |match+V |novalues; xadd K I V V;
xread |count+N streams K PLUS""".split(";")
WORDS = {
    "Q": ["s", "s", "s", "t"],
    "G": ["g", "g", "h", ""],
    "C": ["ann", "bob", "a"],
    "E": [f"1-{i}" for i in range(25)] + ["1", "x"],
    "A": ["0", "0", "1000000", "5000000", "-1", "x"],
    "W": ["v", "w" * 1500],
    "PLUS": ["+"],
    "R": ["0", "1", "2", "7", "8", "13", "70", "-1", "-2", "-9", "-200", "-300"],
    "F": ["u1", "i1", "u8", "i8", "i5", "u16", "i32", "u63", "i64", "u8", "i64", "u64", "x"],
    "O": ["0", "0", "1", "7", "13", "#0", "#1", "#3", "100", "-1", "4294967296"],
    "X": ["0", "1", "-1", "127", "-128", "255", "256", "-70000", "4611686018427387904", "-4611686018427387904", "9223372036854775807", "x"],
    "K": ["a", "b", "c", "d", "e", "f"],
    "V": ["", "x", "abcab", "bcaxb", "1", "-7", "01", "9223372036854775807", "-9223372036854775808", "\r\n"],
    "N": ["0", "1", "2", "9", "-1", "-2", "-50", "x"],
    "S": ["1", "2.5", "-3", "1e3", "inf", "-inf", "nan"],
    "B": ["-inf", "+inf", "1", "(1", "(2.5", "x"],
    "I": ["1", "1-*", "2-5", "3-*", "7", "0", "x"],
    "T": ["9000000000000", "9000000000700", "9000000005000"],
}


def draw(chance, forms):
    words = [word for choices in chance.choice(forms).split() for word in chance.choice(choices.split("|")).split("+") if word]
    return [chance.choice(WORDS.get(word, [word])) for word in words]


# Fields of XINFO that depend on the version, on the encoding or on the time. The gateway counts the lag, which Redis estimates.
UNLIKE = {b"$" + name for name in b"""radix-tree-keys radix-tree-nodes entries-read lag idle inactive seen-time active-time nacked-count
          idmp-duration idmp-maxsize pids-tracked iids-tracked iids-added iids-duplicates""".split()}


def without_times(reply):
    """Ages are 0, 2,000,000 or 8,000,000 ms, and a little."""
    if not isinstance(reply, list):
        return b"-ERR unknown sub" if reply.startswith(b"-ERR unknown sub") else reply
    if len(reply) in (4, 5) and reply[1][:3] == b"$1-" and reply[-2][:1] == b":":
        return [*reply[:-2], int(reply[-2][1:]) // 10**6 if len(reply[-2]) < 12 else "time", reply[-1]]
    if len(reply) > 1 and reply[1] in (b"$name", b"$length"):
        return [reply[0], *((name, without_times(value)) for name, value in zip(reply[1::2], reply[2::2]) if name not in UNLIKE)]
    return list(map(without_times, reply))


def with_consumer(command):
    """Redis 7.0 creates a consumer only when it gets an entry; later versions and the gateway do so at once."""
    if command[0] == "xreadgroup":
        keys = command[command.index("streams") + 1:]
        return [*(["xgroup", "createconsumer", key, *command[2:4]] for key in keys[:len(keys) // 2]), command]
    return [["xgroup", "createconsumer", *command[1:4]], command] if command[0] in ("xclaim", "xautoclaim") else [command]


def without_nested_multi(commands):
    """Valkey aborts the transaction at a nested MULTI, and Redis does not."""
    inside = False
    for command in commands:
        if not (inside and command == ["multi"]):
            yield command
        inside = command == ["multi"] or (inside and command[0] not in ("exec", "discard"))


def in_order(name, reply):
    """Redis promises no order of fields and members."""
    if name in ("xinfo", "xpending", "xgroup"):
        return without_times(reply)
    if isinstance(reply, list) and name == "hgetall":
        return reply[0], sorted(zip(reply[1::2], reply[2::2]))
    return sorted(reply) if isinstance(reply, list) and name in ("hkeys", "hvals", "smembers") else reply


def replies(wire, commands):
    wire.send(b"".join(pack(*command) for command in commands))
    queued = []
    for name, *_ in commands:
        reply = wire.read()
        if reply == b"+QUEUED":
            queued.append(name)
        elif name == "multi" and reply == b"+OK":
            queued = []
        yield list(map(in_order, ["", *queued], reply)) if name == "exec" and isinstance(reply, list) else in_order(name, reply)


class SameAsRedis(Case):
    def test_replies_are_those_of_redis(self):
        self.compare(FORMS)

    def test_replies_of_bit_commands_are_those_of_redis(self):
        self.compare(BIT_FORMS)

    def test_replies_of_consumer_groups_are_those_of_redis(self):
        self.compare(GROUP_FORMS, keys=WORDS["Q"], flushes=True)

    def test_newer_forms_have_the_replies_of_valkey(self):
        wire = Wire(self.gate.redis)
        for words, wanted in [("flushall", b"+OK"), ("set k 1 ifeq 0", b"$-1"), ("set k 1", b"+OK"), ("set k 2 ifeq 0 get", b"$1"), ("set k 2 ifeq 1", b"+OK"),
                              ("delifeq k 1", b":0"), ("delifeq k 2", b":1"), ("zadd z 1.5 a 2 b", b":2"), ("zrank z c withscore", b"*-1"),
                              ("zrevrank z a withscore", [b"*", b":1", b"$1.5"]), ("hset h f v", b":1"),
                              ("hscan h 0 novalues", [b"*", b"$0", [b"*", b"$f"]]), ("xadd s 1 f 1", b"$1-0"), ("xadd s 2 f 2", b"$2-0"),
                              ("xread streams s +", [b"*", [b"*", b"$s", [b"*", [b"*", b"$2-0", [b"*", b"$f", b"$2"]]]]])]:
            self.assertEqual(wire(*words.split()), wanted, words)
        if IS_VALKEY:
            self.compare(NEWER_FORMS)

    def test_a_bit_command_beyond_a_limit_changes_nothing(self):
        wire = Wire(self.gate.redis)
        self.assertIn(b"1 MiB", wire("bitfield", "wide", "set", "u8", 0, 1, "set", "u8", 2**23 - 7, 1))
        self.assertEqual([wire("exists", "wide"), wire("bitfield", "wide", "set", "u8", 2**23 - 8, 1)], [b":0", [b"*", b":0"]])
        self.assertIn(b"64 MiB", wire("bitop", "or", "result", *["wide"] * 65))
        self.assertEqual([wire("exists", "result"), wire("bitpos", "wide", 1)], [b":0", b":%d" % (2**23 - 1)])

    def compare(self, forms, keys=WORDS["K"][:3], flushes=False):
        path = f"{self.work}/redis-{len(forms)}"
        server = subprocess.Popen([SERVER, "--port", "0", "--unixsocket", path, "--save", "", "--dir", self.work],
                                  stdout=subprocess.PIPE)
        self.addCleanup(server.kill)
        until(lambda: b"ready" in server.stdout.readline().lower())
        wires = Wire(path), Wire(self.gate.redis)
        wires[1]("flushall")
        is_old = b"redis_version:7.0" in wires[0]("info", "server")
        for seed in range(int(os.environ.get("KV_SEEDS", 30))):
            chance = random.Random(seed)
            commands = [draw(chance, forms) for _ in range(300)] + [["exec"], ["dbsize"]]
            if is_old:
                commands = [each for command in commands for each in with_consumer(command)]
            if IS_VALKEY:
                commands = list(without_nested_multi(commands))
            if flushes and seed % 3 == 0:
                commands.insert(0, ["flushall"])
            for wire in wires:
                wire("hello", 2 + seed % 2)
            for i, (wanted, found) in enumerate(zip(*(replies(wire, commands) for wire in wires))):
                self.assertEqual(wanted, found, f"seed {seed}: {commands[max(0, i - 8):i + 1]}")
            kvctl("move", "-q", "timed", *set(keys), "--to", 1 + seed % 3, check=False)
