kv_core(kv_client_core
  client.c client_submit.c client_route.c client_operation.c client_attempt.c client_verdicts.c client_send.c
  client_on_reply.c client_learn.c client_places.c client_loads.c client_session.c client_map.c client_scan.c
  client_distance.c client_fork.c client_gather.c client_overload.c client_large.c client_parts.c
  client_links.c client_spanning.c client_confirmers.c client_consult.c client_target.c client_invariants.c
  views/client_notices.c views/client_rounds.c views/client_views.c
  LIBS kv_base kv_command)
