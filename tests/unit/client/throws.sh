#!/usr/bin/env bash
# throws.sh CXX LIBKV: after a C++ exception from kv_transact's body, any thread can use the client.
# The client never connects, because no transaction reads or writes.
set -euo pipefail
work="$(mktemp -d)"
trap 'rm -r "$work"' EXIT
"$1" -x c++ - -x none -I "$(dirname "$0")/../../../client/lib" "$2" -Wl,-rpath,"${2%/*}" -pthread -o "$work/throws" <<'END'
#include <kv.h>
#include <thread>

int main()
{
    kv_client *client;
    kv_status status = KV_INVALID;
    kv_client_open("127.0.0.1:7400", nullptr, &client);
    try {
        kv_transact(client, [](kv_tx *, void *) -> kv_status { throw 1; }, nullptr, 0);
    } catch (int) {
        std::thread([&] { status = kv_transact(client, [](kv_tx *, void *) { return KV_OK; }, nullptr, 0); }).join();
    }
    return status != KV_OK;
}
END
"$work/throws"
