"""Input is taken as it was meant, or a message names the cause. KV_SEEDS=FIRST:END draws other files."""
import collections
import csv
import gzip
import io
import json
import os
import pathlib
import random
import re
import resource
import subprocess

from rig import PATIENCE_S, Case, kvctl, program

NUMBERS = ("--key-column=1", "--value-column=2")
NAMED = ("--key-column=key", "--value-column=value")
MIB = 1 << 20
LETTERS = {"utf-8": "é键😀", "utf-8-sig": "é键😀", "utf-16": "é键😀", "utf-32": "é键😀",
           "windows-1251": "Ключ", "windows-1252": "éü", "windows-1258": "ơư", "cp932": "表ソ", "shift_jis": "表ソ〜~"}


def run(data, *words, **options):
    data = data.encode() if isinstance(data, str) else data
    done = subprocess.run([program("kvctl"), *words, "--timeout=30s"], input=data, capture_output=True, **options)
    return done.returncode, done.stdout.decode(), done.stderr.decode(errors="replace")


def is_sanitized():
    with open(program("kvctl"), "rb") as file:
        return b"san_init" in file.read()


def limit_memory():
    if not is_sanitized():  # A sanitizer reserves terabytes.
        resource.setrlimit(resource.RLIMIT_DATA, (200 * MIB, 200 * MIB))


class Drawn:
    """Rows, and a file that holds them. `doubt` is None if it is clean, or else part of the message that it needs."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        pick = self.random.choice
        self.charset = pick(list(LETTERS))
        self.names = pick([("key", "value"), ("path/name", "x" + LETTERS[self.charset])])
        self.end = pick(["\n", "\r\n"])
        self.doubt, self.exact = None, True
        self.options = [] if self.charset.startswith("utf-8") else ["--charset", self.charset]
        parts = [[(f"k{part}{row}{self.text()}", self.text()) for row in range(pick([1, 2, 5]))] for part in range(pick([1, 1, 2, 3]))]
        self.rows = dict(sum(parts, []))
        texts = pick([self.table, self.table, self.objects, self.pairs, self.one_object])(parts)
        texts[-1] = texts[-1].removesuffix(pick(["", self.end]))
        files = [text.encode(self.charset) for text in texts]
        if pick([False, True]):
            files = [gzip.compress(file) + bytes(pick([0, 1, 512])) for file in files]
        self.data = b"".join(files)

    def text(self):
        return "".join(self.random.choices("ai07 ,;|\t\n\"'\\/{]" + LETTERS[self.charset], k=self.random.randrange(7)))

    def name_columns(self):
        if self.names[0] != "key":
            self.options += ["--key-column", self.names[0], "--value-column", self.names[1]]

    def dump(self, value, **options):
        text = json.dumps(value, ensure_ascii=self.random.choice([False, True]), **options)
        text = text.replace("/", self.random.choice(["/", "\\/"])).replace("y", self.random.choice(["y", "\\u0079"]))
        return (text + "\n").replace("\n", self.end)

    def objects(self, parts):
        self.name_columns()
        parts = [[dict(self.random.sample(list(zip(self.names, row)), 2)) for row in part] for part in parts]
        if self.random.choice([False, True]):
            return ["".join(map(self.dump, part)) for part in parts]
        return [self.dump(part, indent=self.random.choice([None, 2])) for part in parts]

    def pairs(self, parts):
        if self.random.choice([False, True]):
            self.random.choice(parts).insert(0, ("Key", "Value"))
            self.doubt = "looks like a header"
        return list(map(self.dump, parts))

    def one_object(self, _):
        return [self.dump(self.rows, indent=self.random.choice([None, 2]))]

    def table(self, parts):
        pick = self.random.choice
        self.name_columns()
        separator, width = pick(",;\t|"), pick([2, 3])
        self.options += ["--format=quoted-tsv"] if separator == "\t" else []
        texts = []
        for part in parts:
            if not texts or pick([False, True]):
                order, quoting = self.random.sample(range(width), width), pick([csv.QUOTE_MINIMAL, csv.QUOTE_ALL])
                header = (pick([str.lower, str.upper])(self.names[0]), self.names[1])
            file = io.StringIO()
            writer = csv.writer(file, delimiter=separator, quoting=quoting, lineterminator=self.end)
            writer.writerows([(*row, "a, b")[column] for column in order] for row in [header, *part])
            texts.append(file.getvalue())
        if len({text.splitlines()[0] for text in texts}) > 1:
            self.doubt, self.exact = ("is another header", True) if width == 3 else ("looks like a header", False)
        return texts


class Inputs(Case):
    cluster = ("--nodes", 1, "--partitions", 1)
    listeners = ("redis",)

    def check(self, data, words, rows, cause, code=0, **options):
        """The command stores these rows, unless they are None. Without a cause it prints no message."""
        self.assertEqual(run("delete-all", "txn")[0], 0)
        status, out, err = run(data, *words, **options)
        self.assertEqual(status, code, err)
        if cause is None:
            self.assertEqual(err, "")
        else:
            self.assertIn(cause, err)
        if rows is not None:
            self.assertEqual(dict(json.loads(kvctl("scan", "-o", "json", "--timeout=30s"))["result"]), rows)
        return out

    def test_a_drawn_file_gives_its_rows_or_names_the_cause(self):
        for seed in range(*map(int, os.environ.get("KV_SEEDS", "0:100").split(":"))):
            drawn = Drawn(seed)
            with self.subTest(seed=seed, options=drawn.options):
                code = int(drawn.doubt == "looks like a header")
                self.check(drawn.data, ["import", "-", *drawn.options], drawn.rows if drawn.exact else None, drawn.doubt, code)

    def test_a_safe_guess_gets_a_warning(self):
        for data, rows, cause, *options in [
            ('{"kvs":[{"key":"YQ==","value":"MQ=="}]}', {"a": "1"}, "decoded from base64"),
            ("sep=;\na,1", {"a": "1"}, "sep= is ignored", "--format=comma", *NUMBERS),
            ("key,value, note\na,  x,y", {"a": "x"}, "spaces at the start"),
            ("key, value\na,1\nb, 2", {"a": "1", "b": "2"}, "spaces at the start"),
            ('key\tvalue\na\t"x"', {"a": "x"}, "plain-tsv"),
            ('{"key":"a","flags":0,"value":"MQ=="}', {"a": "1"}, "--format json stores them as they are"),
            ('{"key":"a","flags":0,"value":"MQ=="}', {"a": "MQ=="}, "stay in base64", "--format=json"),
        ]:
            with self.subTest(data):
                self.check(data, ["import", "-", *options], rows, cause)

    def test_a_doubtful_file_is_stored_only_on_request(self):
        for data, rows, cause, *options in [
            ('[["red","a"]]', {"red": "a"}, "do not apply", "--key-column=2", "--value-column=1"),
            ('{"a":"1"}', {"a": "1"}, "do not apply", "--format=object", "--key-column=a"),
            ('{"kvs":[]}\n{"key":"a","value":"1"}', {}, 'outside "kvs"'),
            ('["a","1"]\n[["b",2],["c",3]]', {"a": "1", '["b",2]': '["c",3]'}, "taken as text"),
            ("key,value,ttl_ms,expires_at_ms\na,1,1,4102444800000", {"a": "1"}, "more than one expiry"),
            ('key,value\n"Key","Value"', {"Key": "Value"}, "line 2: it looks like a header"),
            ("key,value\nid,name", {"id": "name"}, "line 2: it looks like a header"),
            ("a,1,x\nnote,Value,Key", {"a": "1", "note": "Value"}, "line 2: it looks like a header", *NUMBERS),
            ("sep=;\nkey;value\n" * 2, {"sep=": ""}, "line 3: it looks like a header"),
            ("Title,\nkey,value\na,1\n" * 2, {"Title": "", "a": "1"}, "any title above it"),
            ('{"db":5,"key":"a","type":"string","value":"1"}', {"a": "1"}, "'db' cannot be imported, so the row would go to database 0"),
            ('{"key":"a","type":"hash","value":{"b":"1"}}', {"a": '{"b":"1"}'}, "not as a collection; to keep it, copy from a running Redis"),
            ('{"a":{"type":"list","value":[1]}}', {"a": '{"type":"list","value":[1]}'}, "seems to wrap"),
            ("Database;Key;Value\n0;a;1\n3;b;2", {"a": "1", "b": "2"}, "line 3: 'Database' cannot"),
            ("key,value,db\na,1,0\ndb,key,value\n2,b,0", {"a": "1", "b": "0"}, "line 4: 'db'"),
            ("key,field,value\na,b,1", {"a": "1"}, "add to no collection"),
            ("key,value,Data Type\na,1,Sorted Set", {"a": "1"}, "not as a collection"),
            ("key,value,lease\na,1,7587", {"a": "1"}, "would never expire"),
            ('{"key":"a","flags":0,"value":"MQ=="}\n{"key":"a","flags":0,"value":"Mg==","namespace":"shop"}', {"a": "2"},
             "line 2: it would replace an earlier row", "--format=consul"),
            ("id,name,region\na,1,x\na,2,y", {"a": "2"}, "unused column (region)", "--key-column=id", "--value-column=name"),
            ("k,type,v\na,list,x\na,list,y", {"a": "y"}, "elements of a collection", "--key-column=k", "--value-column=v"),
            ("k,field,v\na,x,1\na,y,1", {"a": "1"}, "elements of a collection", "--key-column=k", "--value-column=v"),
            ('{"k":"a","type":"list","v":["x"]}', {"a": '["x"]'}, "elements of a collection", "--key-column=k", "--value-column=v"),
            ('{"op":"delete","k":"a","v":"1"}', {"a": "1"}, "not deleted", "--key-column=k", "--value-column=v"),
            ('{"encoding":"base64","k":"a","v":"MQ=="}', {"a": "MQ=="}, "stored undecoded", "--key-column=k", "--value-column=v"),
            *((f"key,value,{name}\na,1,x\na,2,y", {"a": "2"}, f"unused column ({name})") for name in ("exchange", "timezone", "creator")),
            *(("key,index,value\nq,0,a\nq,1,b", {"q": "b"}, "unused column (index)", *named) for named in ((), NAMED)),
            ('{"key":"q","index":0,"value":"a"}\n{"key":"q","index":1,"value":"b"}', {"q": "b"}, "unused column (index)"),
            ("key,id,value\ns,1-0,a\ns,2-0,b", {"s": "b"}, "unused column (id)"),
            *((f"key,value,{name}\na,1,1\na,2,2", {"a": "2"}, f"unused column ({name})") for name in (
                "created_by", "time_zone", "tenant_id", "candidate", "points", "stamp", "row_type", "pricetag", "line_no", "Unnamed: 2")),
            ("Unnamed: 0,key,value\nx,a,1\ny,a,2", {"a": "2"}, "unused column (Unnamed: 0)"),
            *((f"key,value,{name}\na,1,put\na,,delete", {"a": ""}, "not deleted", *named)
              for name in ("event_type", "change_type") for named in ((), NAMED)),
            *((f"key,value,{name}\na,1,put\na,,delete", {"a": ""}, "line 3: it deletes the key", *NAMED) for name in ("action", "event", "verb")),
            ("key,value,deleted_time\na,1,\na,,2024", {"a": ""}, "line 3: it deletes the key", *NAMED),
            ("key,value,shop\na,1,x\na,1,y\na,2,x", {"a": "2"}, "line 4: it would replace"),
            ('{"key":"a","flags":0,"value":"MQ==","Session":"adf4"}', {"a": "1"}, "would never expire", "--format=consul"),
            ("key,value,score\na,x,1\na,y,2", {"a": "y"}, "unused column (score)"),
            ("key,value,shop\n" + "".join(f"{n % 2000},{n},{n // 2000}\n" for n in range(2001)), None, "line 2002: it would replace"),
            ("k,v,type\na,1,zset", {"a": "1"}, "not as a collection", "--key-column=k", "--value-column=v"),
            *((f"key,value,{name}\na,1,5", {"a": "1"}, f"'{name}' cannot be imported") for name in (
                "TTL (s)", "expires_on", "deleted_at", "Max-Age", "cacheTTLInSeconds", "pttl", "softDeleted", "keyTtlEpoch")),
            ('[{"key":"a","value":"MQ==","base64":true}]', {"a": "MQ=="}, "stored undecoded"),
            ('{"key":"a","value":"31","encoding":"hex"}', {"a": "31"}, "stored undecoded"),
            ('{"op":"delete","key":"a","value":""}', {"a": ""}, "not deleted"),
            ('{"key":"a","value":"1","_deleted":true}', {"a": "1"}, "not deleted"),
            ('{"key":"a","value":"1","expireTime":5}', {"a": "1"}, "would never expire"),
            ("key\tvalue\na\tC:\\new", {"a": "C:\\new"}, "--format escaped-tsv"),
            ("key\tvalue\na\tone\\\ntwo\tthree", {"a": "one\\", "two": "three"}, "--format escaped-tsv"),
            *((f"key\tvalue\n{gap}a\t1\r\nb\t2\r\n", {"a": "1", "b": "2"}, "end all lines alike", "--format=escaped-tsv") for gap in ("", "\n")),
            ("a\t1\rb\t2\r", {"a": "1\rb"}, "CR alone", "--format=escaped-tsv", *NUMBERS),
            ("key\tvalue\na\t1\r", {"a": "1\r"}, "CR alone", "--format=escaped-tsv"),
            ("a\t\\N", {"a": "\\N"}, "--format escaped-tsv", *NUMBERS),
            ("key,value\na,\\N", {"a": "\\N"}, "a database's NULL"),
            ("|key|value|\n|-|-|\n|a|1|", {"-": "-", "a": "1"}, "printed for reading"),
            ("key,value\n---,-----\na,1", {"---": "-----", "a": "1"}, "printed for reading"),
            ("key | value\na   | 1", {"a   ": "1"}, "spaces that pad"),
            ("A=${B}/c", {"A": "${B}/c"}, "refer to a variable"),
            ('A="x"', {"A": "x"}, "read it differently"),
            ("a.b=C:\\x", {"a.b": "C:x"}, "read it differently"),
            ("A=1,2", {"A=1": "2"}, "--format env", *NUMBERS),
            ("A=1", {"A": "1"}, "do not apply", *NUMBERS),
        ]:
            with self.subTest(data):
                status, _, err = run(data, "import", "-", "--dry-run", *options)
                self.assertIn(status, (1, 2))
                self.assertIn(cause, err)
                self.check(data, ["import", "-", "--anyway", *options], rows, "")

    def test_no_part_of_a_row_that_mysql_has_escaped_is_stored(self):
        for row in ("a\tDear Ann\\\nthanks\t2024", "a\tDear Ann\r\\\nthanks\t2024", "a\\\nthanks\tx\t2024", "a\t1\tnote\\\n\\\nthanks\tx\t2024",
                    'a\tsay\\\nx\t"a ""b"" c"'):
            with self.subTest(row):
                self.check(f"key\tvalue\tyear\nb\tx\t2025\n{row}\nc\ty\tC:\\\\\n", ["import", "-"], {"b": "x", "c": "y"}, "--format escaped-tsv", 1)
        self.check("b\tx\t2025\na\tDear Ann\\\nthanks\t2024\n", ["import", "-", *NUMBERS], {}, "lines 2 to 3: backslashes", 1)
        self.check("1\tnote\\\txk\txkey\tval\n", ["import", "-", "--key-column=3", "--value-column=4"], {}, "--format escaped-tsv", 1)

    def test_an_oversized_row_with_escaped_line_breaks_is_one_fault(self):
        data = "key\tvalue\na\t1\nb\t" + ("x" * 100000 + "\r\\\n") * 200 + "\\\\\nc\t3"
        self.check(data, ["import", "-", "--format=escaped-tsv"], {"a": "1", "c": "3"}, "at most", 1)
        self.assertEqual(re.findall(r"line (\d+):", run(data, "import", "-", "--format=escaped-tsv", "--dry-run")[2]), ["3"])

    def test_a_clean_file_gets_no_warning(self):
        for data, rows, *options in [
            ("key\tvalue\tyear\na\tDear Ann,\r\\nthanks\t2024\n", {"a": "Dear Ann,\r\nthanks"}, "--format=escaped-tsv"),
            ("a\tone\r\\\ntwo\nb\tx\r\n", {"a": "one\r\ntwo", "b": "x\r"}, "--format=escaped-tsv", *NUMBERS),
            ("a\tone\\\r\ntwo\r\nb\tx\ry\r\n", {"a": "one\r\ntwo", "b": "x\ry"}, "--format=escaped-tsv", *NUMBERS),
            ("key\tvalue\r\na\t1\r\nb\t2\r\n", {"a": "1", "b": "2"}, "--format=escaped-tsv"),
            ("key\tvalue\r\na\t1\nb\t2\r\n", {"a": "1", "b": "2\r"}, "--format=escaped-tsv"),
            ("key\tvalue\tpath\na\t1\tC:\\\nb\t2\tC:\\Users", {"a": "1", "b": "2"}),
            *((f"key,value,{name}\na,1,1\na,2,2", {"a": "2"}) for name in (
                "updatetime createtime modtime lastupdate last_update last_change createdon modifiedon modification inserted_at "
                "update_ts seq_no rownum row_number event_id commit_time timestamp_ms UPDATEDAT _id "
                "time_stamp unixtime epoch event_type change_type lineno etag").split()),
            ("Unnamed: 0,key,value\n0,a,1\n1,a,2", {"a": "2"}),
            ("key,value,action\na,1,delete\nb,2,put", {"a": "1", "b": "2"}, *NAMED),
            *((f"key,value,{name}\na,[1],no\nb,[INFO] hi,no", {"a": "[1]", "b": "[INFO] hi"}, *NAMED) for name in ("member", "field")),
            ("key, value\na, 1", {"a": "1"}),
            ('[["a","1"]]', {"a": "1"}, *NUMBERS),
            (b"a=\xe9", {"a": "é"}, "--format=properties", "--charset=ISO-8859-1"),
            ("key,value\na,Hanoi", {"a": "Hanoi"}, "--charset=windows-1258"),
            ("key,value\na,表".encode("shift_jis"), {"a": "表"}, "--charset=shift_jis"),
            ('{"db":0,"key":"a","type":"string","value":"1","deleted":false,"namespace":"default","encoding":"raw"}', {"a": "1"}),
            ("key,value,type,db,ttl\na,1,admin,,-1", {"a": "1"}),
            ('{"key":"~a","value":"表\\n\\\\"}'.encode("shift_jis"), {"~a": "表\n\\"}, "--charset=SJIS"),
            ("key,value\na,가\\~".encode("johab"), {"a": "가\\~"}, "--charset=JOHAB"),
            ("a\tone\\\ntwo\\\tthree\nb\tC:\\\\\n", {"a": "one\ntwo\tthree", "b": "C:\\"}, "--format=escaped-tsv", *NUMBERS),
            (b"key,value\na,\\", {"a": "¥"}, "--charset=ISO646-JP"),
            ('key\tvalue\tttl_ms\na\\tb\tC:\\\\new\\r\\n\t\\N\nc\t\\N\t\\N\nd\t"\\\\"x"\t\\N',
             {"a\tb": "C:\\new\r\n", "c": "", "d": '"\\"x"'}, "--format=escaped-tsv"),
            ("key\tvalue\na\tC:\\new\nb\tC:\\Users", {"a": "C:\\new", "b": "C:\\Users"}),
            ("key\tvalue\na\tC:\\new", {"a": "C:\\new"}, "--format=plain-tsv"),
            ('key,value\n-,-\na,C:\\new\nb,"\\N"', {"-": "-", "a": "C:\\new", "b": "\\N"}),
            ("id,name,score,member,session,tenant,ttl,type\na,1,2,3,4,5,6,set", {"a": "1"}, "--key-column=id", "--value-column=name"),
            ("key,value,namespace,session,score,database\na,1,x,s,1,shop\nb,2,y,t,2,shop", {"a": "1", "b": "2"}),
            ("key,value,settled,BOTTLES,throttling,index_pir,model_etag,cost_tl\na,1,2,3,4,5,6,7", {"a": "1"}),
            ("key,value,deleted_at,expires_on,is_deleted\na,1,,0001-01-01T00:00:00Z,f\nb,2,NULL,0000-00-00 00:00:00,0", {"a": "1", "b": "2"}),
            ("key,value,updated_at,version,shop\na,1,5,1,x\na,2,6,2,x\na,2,7,3,y", {"a": "2"}),
            (",id,key,value,updatedAt\n0,1,a,1,5\n1,2,a,2,6", {"a": "2"}),
            ("a\tx\\ny\n\\.\n\n", {"a": "x\ny"}, "--format=escaped-tsv", *NUMBERS),
            ("key,db\na,5", {"a": "5"}, "--value-column=2"),
            ("# note\nexport A=1,2\nB = two words\n", {"A": "1,2", "B": "two words"}),
            ("a.b=1\nc.d: 2\ne.f=3", {"a.b": "1", "c.d": "2", "e.f": "3"}),
            ("key,2024\na,1", {"a": "1"}, "--value-column=2024"),
            ('{"\\ufeffkey":"a","value":"1"}', {"a": "1"}),
            ('key,value,ttl_ms,expires_at_ms,lease,kv_escape\n"key","value",,,,', {"key": "value"}),
        ]:
            with self.subTest(data):
                self.check(data, ["import", "-", *options], rows, None)

    def test_a_refusal_names_the_real_cause(self):
        for data, code, cause, *options in [
            ("Ключ;value\na;1".encode("cp1251"), 2, "--charset", "--key-column=Ключ"),
            ('{"Ключ":"a","value":1}'.encode("cp1251"), 1, "--charset", "--key-column=Ключ"),
            ('// rows\n{"key":"a","value":"1"}', 2, "it begins with '// rows'"),
            ('```json\n{"key":"a","value":"1"}', 2, "remove any text above JSON"),
            (b"REDIS0011\xfa\0", 2, "redis://HOST"),
            ("\ufeffkey,value\na,1", 2, "is unknown", "--charset=nosuch"),
            ("key=value\na=1", 2, "--format env"),
            ("A=1", 2, "--format env", "--format=csv"),
            ("top=1\n[server]\nport=80", 2, "convert INI, TOML"),
            ("[server]\nport=80", 2, "INI or TOML", "--format=properties"),
            ("# note\nserver:\n  port: 80", 2, "YAML"),
            ('<?xml version="1.0"?>\n<a/>', 2, "XML"),
            ('A="x\nB=1', 2, "quote is not closed"),
            ("A='x'y", 1, "text follows a closing quote"),
            ("A", 1, "not NAME=VALUE", "--format=env"),
            (b"A=\xe9", 1, "--charset"),
            (b"a=\xe9", 1, "--charset", "--format=properties"),
            ("a=C:\\users", 1, "four hex digits", "--format=properties"),
            ("a=\\ud83d", 1, "other half", "--format=properties"),
            (" key | value \n-----+-------\n a   | 1\n(1 row)\n", 2, "(format csv, header)"),
            ("+-----+-------+\n| key | value |\n+-----+-------+\n| a   | 1     |", 2, "printed for reading"),
            ("key\tvalue\na\tC:\\Users", 1, "no known escape", "--format=escaped-tsv"),
            ("key\tvalue\na\t\\011", 1, "no known escape", "--format=escaped-tsv"),
            ("a\tx\\ny\n\\.\n", 1, "--format escaped-tsv", *NUMBERS),
            ("key:value\na:1", 2, "separator ':'"),
            ("key;value\na;1", 2, "separator ';'", "--format=comma"),
            ("key,value\nkey;value\na;1", 1, "the separator changes"),
            ("key,value\na,1", 2, "different columns", "--value-column=key"),
            ('{"key":"a","value":"1"}', 2, "looks like JSON", "--format=csv"),
            ('{"key":"a","value":"1"}', 1, "not by number", *NUMBERS),
            (gzip.compress(b"key,value\n") + b"a,1", 2, "other data follows"),
            ('key,value\na,"' + "x\n" * 9 * MIB, 2, "quote not closed"),
        ]:
            with self.subTest(data[:40]):
                self.check(data, ["import", "-", *options], {}, cause, code)

    def test_a_file_of_settings_is_read_by_the_rules_of_its_name(self):
        env = ('# note\n\nexport A=1\n  B = two words  # note\nC=a#b=c\nD=\nE=\'$x \\n "\'\nF="\\"\\n\\$x\\d" # note\n'
               'G="one\nH=two"\nCOLUMNS=id,key,value\nkey=value\nI=é',
               {"A": "1", "B": "two words", "C": "a#b=c", "D": "", "E": '$x \\n "', "F": '"\n$x\\d', "G": "one\nH=two",
                "COLUMNS": "id,key,value", "key": "value", "I": "é"})
        properties = ('! note \\\na:1\nb two words \nc = "x" # y\nd\ne\\ f\\=\\:=\\t\\\\\ng=one, \\\n   #two\nh=\\u00e9\\ud83d\\ude00é\ni==\\',
                      {"a": "1", "b": "two words ", "c": '"x" # y', "d": "", "e f=:": "\t\\", "g": "one, #two", "h": "é😀é", "i": "="})
        table = ("key,value\na,b=1", {"a": "b=1"})
        for name, (text, rows) in ((".env", env), (".env.local", env), ("prod.env.gz", env), ("app.properties", properties), ("t.env", table)):
            for data in (text.encode(), (text + "\n").replace("\n", "\r\n").encode("utf-8-sig")):
                with self.subTest(name=name, data=data):
                    path = pathlib.Path(self.work, name)
                    path.write_bytes(gzip.compress(data) if name.endswith(".gz") else data)
                    self.check("", ["import", path], rows, None)

    def test_a_backslash_escapes_a_single_quote_only_where_the_value_goes_on(self):
        values = {r"'we\'re open'": "we're open", r"'C:\shop\'": "C:\\shop\\", r"'C:\shop\' # it's here": "C:\\shop\\",
                  r"'\'a\' \\ \n \'b\'' # note": r"'a' \\ \n 'b'", "'say \\'hi\\'\nX=1'": "say 'hi'\nX=1", r"'\\'": r"\\"}
        for order in (list(values), list(values)[::-1]):
            text = "".join(f"K{i}={written}\n" for i, written in enumerate(order))
            self.check(text, ["import", "-", "--format=env"], {f"K{i}": values[written] for i, written in enumerate(order)}, None)
        for rest in ("1", "'1'"):
            self.check(f"A='C:\\' x\nB={rest}", ["import", "-", "--format=env"], {"B": "1"}, "line 1: text follows a closing quote", 1)
        self.check("A=`x`", ["import", "-", "--format=env"], {}, "backticks", 1)

    def test_the_wrapper_of_another_program_is_named(self):
        for field, data in [
            ("node", {"action": "get", "node": {"dir": True, "nodes": [{"key": "/web/port", "value": "8080"}]}}),
            ("data", {"lease_id": "", "data": {"data": {"port": "8080"}, "metadata": {"version": 1}}}),
            ("data", {"apiVersion": "v1", "kind": "ConfigMap", "data": {"port": "8080"}}),
            ("Parameter", {"Parameter": {"Name": "port", "Value": "8080"}}),
            ("SecretString", {"Name": "web", "SecretString": '{"port":"8080"}'}),
            ("port", {"port": {"sensitive": False, "type": "number", "value": 8080}}),
            ("spec", {"spec": {"env": [{"name": "port", "Value": "8080"}]}}),
            (None, {"data": "text", "db": {"hosts": ["value", "b"], "note": '"value": 1'}}),
        ]:
            with self.subTest(data):
                text = json.dumps(data, separators=(",", " : "))
                rows = {key: value if isinstance(value, str) else json.dumps(value, separators=(",", " : ")) for key, value in data.items()}
                kept = {key: value for key, value in rows.items() if key != field}
                self.check(text, ["import", "-"], kept, field and f"'{field}' seems to wrap", 1 if field else 0)
                self.check(text, ["import", "-", "--format=object"], rows, None)

    def test_a_table_with_env_in_its_name_gets_the_advice_for_tables(self):
        path = pathlib.Path(self.work, "prod.env.csv")
        path.write_text("id,name\n1,Al\n")
        self.check("", ["import", path], {}, "--key-column", 2)

    def test_a_setting_may_cross_the_end_of_a_read(self):
        for form, lines in (("env", 'K%d="one\r\ntwo"\r\n'), ("properties", "K%d=one\\n\\\r\n  two\r\n")):
            self.check("".join(lines % n for n in range(40000)) + "last='\\u", ["import", "-", "--format", form], None, "line 80001:", 1)
            self.assertEqual(collections.Counter(json.loads(row)["value"] for row in kvctl("export").splitlines()), {"one\ntwo": 40000})
            kvctl("delete", "--prefix=K", "--timeout=30s")

    def test_an_oversized_row_is_refused_and_the_rest_is_imported(self):
        tree = '{"x":[' + "[1,2]," * 1200000 + "0]}"
        text = '"' + 'a long text, with ]} and \\"' * 700000 + '"'
        cases = [(form, value) for value in (tree, text) for form in (
            '["a",1]\n{"key":"b","value":%s}\n["c",3]', '[["a",1],["b",%s],["c",3]]', '{"a":1,"b":%s,"c":3}')]
        cases += [("key,value\na,1\nb,%s\nc,3", cell) for cell in ("," * 17 * MIB, '"' + 'some key,some ""text""\n' * MIB + '"')]
        for form, value in cases:
            with self.subTest(form=form, value=value[:20]):
                self.check(form % value, ["import", "-"], {"a": "1", "c": "3"}, "at most", 1, preexec_fn=limit_memory)

    def test_pipe_refuses_only_the_lines_that_it_cannot_execute(self):
        pairs = "[" + '["a","1"],' * 1400000 + '["a","1"]]'
        steps = [["cas", {"hex": "%04x" % (0x6100 + i)}, {"hex": "00"}, {"hex": "01"}] for i in range(16384)]
        lines = ['{"op":"mput","pairs":%s,"id":1}' % pairs, '{"id":2,"note":%s,"op":"put","key":"b","value":"2"}' % pairs,
                 json.dumps({"id": 3, "op": "txn", "ops": steps}), pairs]
        out = self.check("\n".join(lines), ["pipe", "--no-strict"], {"b": "2"}, "at most 16384 keys", preexec_fn=limit_memory)
        self.assertEqual({answer["id"]: answer.get("error") for answer in map(json.loads, out.splitlines())},
                         {1: "BAD_REQUEST", 2: None, 3: "NOT_FOUND", None: "BAD_REQUEST"})

    def test_only_memory_limits_an_id_and_the_ignored_fields(self):
        for fields in ({"id": [[]] * 1000000}, dict.fromkeys(range(700000), 0), dict.fromkeys("abcdefgh", [{}] * 70000)):
            line = json.dumps({"op": "put", "key": "a", "value": "1", **fields})
            answer = json.loads(self.check(line, ["pipe", "--no-strict"], {"a": "1"}, ""))
            self.assertTrue(answer["id"] == fields.get("id"))
            if not is_sanitized():
                self.check(line + '\n{"op":"put","key":"b","value":"2"}', ["pipe", "--no-strict"], {"b": "2"}, "not enough memory", preexec_fn=limit_memory)

    def test_begin_takes_comments_and_padding_of_any_length(self):
        padding = " " * 17 * MIB
        self.check(f" #{'x' * 17 * MIB}\nput a{padding}'{' ' * MIB}'\ncommit", ["begin"], {"a": " " * MIB}, None)
        self.check(f"put a '{padding}'\ncommit", ["begin"], {}, "TOO_LARGE", 8)

    def test_begin_refuses_what_it_would_not_use(self):
        self.check("put a 1\nabort\nput b 2\ncommit\n", ["begin"], {}, "more lines follow", 2)
        self.check("put a 1\ncommit\n# next\nput b 2", ["begin"], {}, "more lines follow", 2)
        self.check("put a 'C:\\x'\r\ncommit\r\n\r\n# done\r\n", ["begin"], {"a": "C:\\x"}, None)
        self.check("put a C:\\x\ncommit", ["begin"], {}, "backslash", 2)
        self.check('put a {"b":1}\ncommit', ["begin"], {}, "quotes within JSON", 2)
        self.check("put a 1\rcommit\r", ["begin"], {}, "CR alone", 2)
        self.check("put a " + "x" * 17 * MIB, ["begin"], {}, "a line can have at most", 8)

    def test_begin_does_not_wait_for_input_after_its_end(self):
        with subprocess.Popen([program("kvctl"), "begin", "--timeout=30s"], stdin=subprocess.PIPE, bufsize=0) as process:
            process.stdin.write(b"abort\n")
            self.assertEqual(process.wait(PATIENCE_S), 0)

    def test_a_number_that_a_comment_hides_is_refused(self):
        self.check("incr a #5", ["txn"], {}, "line 1: # starts a comment", 2)
        self.check("incr a # 5 times a day\nincr a #visits", ["txn"], {"a": "2"}, None)

    def test_kvctl_refuses_a_repeated_option_that_would_drop_a_value(self):
        for line, named in [
            ("export --prefix=a --prefix=b", "--prefix"),
            ("user add app --role reader --prefix shared/ --role writer --prefix app/", "--role"),
            ("put a 1 --ttl 1h --tt=2h --ttl 2h", "--ttl"),
            ("trace put a 1 --lease 1.1 --lease 2.1", "--lease"),
            ("put a 1 --session 1.1 --lease 2.1", "--lease"),
        ]:
            with self.subTest(line):
                self.check("", line.split(), {}, f"{named} is given with different values", 2)
        self.check("", "put a 1 --ttl 1h --ttl 1h -q -q --timeout 1m -o json -o plain".split(), {"a": "1"}, None)
        self.check("", "user add app --role writer --prefix shared/ --prefix app/ -q".split(), {}, None)

    def test_a_repair_refuses_two_backups(self):
        done = subprocess.run([program("kvd"), *"repair none --fill-from a --fill-from=b".split()], capture_output=True, text=True, cwd=self.work)
        self.assertEqual(done.stderr, "kvd: --fill-from has two values; give the option once\n")
        self.assertNotEqual(done.returncode, 0)

    def test_the_other_programs_warn_once_if_a_repeated_option_drops_a_value(self):
        for line, named, *inherited in [
            ("kvd check none --slow-ms 1 --slow-ms 2", ["--slow-ms"]),
            ("kvd check none", ["--slow-ms"], "--slow-ms 1 --slow-ms 2"),
            ("kvd --slow-ms 2 check none", [], "--slow-ms 1"),
            ("kvbench run -n 3 --records 2 -p a=1 -p b=2 --help", ["--records"]),
            ("kvbench run -p a=1 -p b=2 -p b=2 -p a=3 --help", ["a"]),
            ("kvbench run -p target=5 -target 6 -threads 1 -threads 2 --help", ["target", "threadcount"]),
        ]:
            with self.subTest(line):
                name, *words = line.split()
                done = subprocess.run([program(name), *words], capture_output=True, text=True, cwd=self.work,
                                      env={**os.environ, "KVD_OPTIONS": "".join(inherited)}, timeout=PATIENCE_S)
                self.assertEqual(re.findall(r"only the last (\S+) is used", done.stderr), named)
