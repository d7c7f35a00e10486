# shellcheck shell=bash disable=SC2034
# Sets of tests, as nextest filters, for tests/tools/test.

# Prints a filter for the system tests whose path begins with one of the arguments.
system_tests() {
    local IFS='|'
    echo "(binary_id(posthouse-tests::it) & test(/^($*)/))"
}

# Simulations, crash loops and other tests that take minutes.
long="test(new_seeds_of_faults) | test(mbsync_carries_ten_thousand) \
    | (package(posthouse-cluster) & test(/^sim::tests::many::/)) \
    | (package(posthouse-store) & test(/^(crash|power_cut|simulated|tests::mailbox_move)::/))"

# `make test` runs these, and `make test-system` runs all others.
standard="not ($long) & (not binary_id(posthouse-tests::it) | $(system_tests \
    workspace:: crate_directions:: activesync_clients:: imap_clients:: smtp_clients::swaks \
    domain_user::a_domain_user_with_a_ticket cluster::any_node_serves_any_user browser::the_cluster_of_one_node))"

# These run one at a time beside the others, because they leave the processor mostly idle.
mostly_waiting=$(system_tests leavers:: od_user:: od_sources:: ad_join:: ad_sources:: certificate_orders:: \
    kerberos:: ntlm::)

# These create namespaces, mount file systems or change their user.
needs_root="test(/^(power_cut::|netns::tests::packets)/) | $(system_tests \
    ad_ appliance:: directory_server:: disk_errors:: domain_user:: ews_evolution:: ews_thunderbird:: exchange:: explanations:: failover:: kdc_proxy:: kerberos:: \
    lab:: leavers:: mechanisms:: ntlm:: od_ package:: proxies:: remote_storage:: renamed_branch:: sites:: tickets:: \
    browser::two_colleagues browser::a_new_domain_joins cluster::join_as_root faults::full_disk_moves_store_leadership \
    node::a_full_disk pop3_clients::a_domain_user)"
needs_minio=$(system_tests remote_storage::s3_backend_works_with_minio)
