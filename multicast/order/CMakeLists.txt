kv_core(kv_order
  order.c order_company.c order_confirm.c order_tentative.c order_deliver.c order_effects.c order_facts.c order_invariants.c order_log.c order_messages.c
  order_clock.c order_offer.c order_pass.c
  order_on_ack.c order_on_ask.c order_on_done.c order_on_fix.c order_on_soft.c order_save.c
  order_send.c order_sessions.c order_submit.c order_tail.c order_timer.c
  LIBS kv_raft)
