# The client packages for Python, JavaScript and Go. These tests use the rig of the gateway's tests.
set(rig PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/gate)
kv_python(system packages test_scenarios.Quick TIMEOUT 600 ENV ${rig})
kv_python(system packages_faults test_scenarios.Slow TIMEOUT 600 ENV ${rig})
kv_python(system packages_secure test_scenarios.Secure TIMEOUT 600 ENV ${rig})
kv_python(system packages_install test_install TIMEOUT 900 ENV ${rig})
kv_python(system packages_languages test_languages ENV ${rig})
kv_python(system packages_costs test_costs TIMEOUT 600 ENV ${rig})
kv_python(compat gateway_0.7 test_scenarios.Released TIMEOUT 600
  ENV ${rig} KV_RELEASED=${PROJECT_BINARY_DIR}/released-0.7)
set_tests_properties(compat.gateway_0.7 PROPERTIES FIXTURES_REQUIRED released_0.7)
kv_python(story orders test_orders ENV ${rig})
kv_label(direct system.packages_secure)
