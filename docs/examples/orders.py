#!/usr/bin/env python3
"""An order service with a ledger, a leader, a work queue and a feed; see docs/clients/packages.md.

usage: orders.py GATEWAYS place ORDER CUSTOMER PRICE | work NAME | feed [TOKEN]
"""
import sys
from contextlib import suppress

import kvclient

kv = kvclient.Client(sys.argv[1], timeout=60)


def place(order: str, customer: str, price: str) -> None:
    """Pay for an order and queue it, both once."""
    balance, state, amount = f"shop/balance/{customer}", f"shop/order/{order}", int(price)
    result = kv.txn([("incr", balance, -amount), ("incr", "shop/revenue", amount),
                     ("put", state, "paid"), ("put", f"shop/queue/{order}", state)],
                    guards=[("absent", state), ("at-least", balance, amount)])
    print("accepted" if result.held else "declined")


def ship(tx: kvclient.Transaction, job: bytes, name: str) -> None:
    if state := tx.get(job):
        tx.put(state, f"shipped by {name}")
        tx.delete(job)


def work(name: str) -> None:
    """Of all workers, only the leader ships orders."""
    while True:
        with kv.elect("shop/leader", name) as leader, suppress(kvclient.Lost):
            for event in kv.watch("shop/queue/", listing=True):
                if not leader.held:
                    break
                for job in (change.key for change in event.changes if change.kind == "put"):
                    kv.transact(lambda tx: ship(tx, job, name), prefix="shop/", leader=leader)


def feed(token: str = "") -> None:
    for event in kv.watch("shop/order/", ordered=True, listing=True, after=token):
        for change in event.changes:
            print(change.key.decode(), change.value.decode(), event.token, sep="\t", flush=True)


globals()[sys.argv[2]](*sys.argv[3:])
