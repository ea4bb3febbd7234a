/* SPDX-License-Identifier: Apache-2.0 */
/* The advice on tags, for generated loads. Each load runs with several seeds, numbers of partitions
 * and numbers of samples. An advised saving is compared with that of the really renamed keys. */
#include <math.h>
#include <stdio.h>

#include "client/balance/stems.h"
#include "multicast/base/prng.h"
#include "partition/command/call.h"
#include "tests/support/cases.h"

#define SAMPLES_MAX        2000
#define KEY_BYTES          200
#define KEYS               3
#define SAMPLES_PER_PERIOD 40

static struct stems_sample samples[SAMPLES_MAX];
static char names[SAMPLES_MAX][KEYS][KEY_BYTES];
static struct wire_homes homes;
static struct kv_prng prng;
static size_t count;

/* A load adds the keys of one command to samples[count]. */
typedef void load(void);

#define KEY(...)                                                                                   \
    do {                                                                                           \
        char *name = names[count][samples[count].count];                                           \
        (void)snprintf(name, KEY_BYTES, __VA_ARGS__);                                              \
        samples[count].keys[samples[count].count++] = kv_slice_of_text(name);                      \
    } while (false)

static unsigned any(unsigned bound)
{
    return (unsigned)kv_prng_below(&prng, bound);
}

/* The most frequent value has about 7 % of the draws. */
static unsigned skewed(void)
{
    return (unsigned)pow(20000, kv_prng_unit(&prng));
}

static uint8_t partition_of(kv_slice key)
{
    return homes.of[wire_bucket_in(&homes, key)];
}

static struct stems_advice advise(load *draw, uint32_t partitions, size_t sample_count)
{
    wire_homes_found(&homes, partitions);
    homes.tags = true;
    for (count = 0; count < sample_count; count++) {
        struct stems_sample *sample = &samples[count];
        *sample = (struct stems_sample){.period = count / SAMPLES_PER_PERIOD, .weight = 1};
        draw();
        for (uint32_t i = 0; i < sample->count; i++) {
            sample->partitions[i] = partition_of(sample->keys[i]);
        }
    }
    return stems_advise(samples, count);
}

static const char *text_of(const struct stems_pattern *pattern)
{
    static char text[KEY_BYTES];
    (void)snprintf(text, sizeof text, "%.*s*%c", (int)pattern->prefix_size,
                   (const char *)pattern->key.data, pattern->separator);
    return text;
}

/* Return the mean visits after a user has followed the advice. */
static double visits_after(const struct stems_advice *advice)
{
    double visits = 0;
    for (size_t s = 0; s < count; s++) {
        uint64_t visited = 0;
        for (uint32_t i = 0; i < samples[s].count; i++) {
            const char *key = names[s][i];
            char renamed[KEY_BYTES + 2];
            (void)snprintf(renamed, sizeof renamed, "%s", key);
            for (uint32_t p = advice->count; p-- > 0;) {
                const struct stems_pattern *pattern = &advice->patterns[p];
                if (strncmp(key, (const char *)pattern->key.data, pattern->prefix_size) == 0) {
                    const char ends[] = {pattern->separator, '\0'};
                    const size_t size =
                        pattern->prefix_size + strcspn(key + pattern->prefix_size, ends);
                    (void)snprintf(renamed, sizeof renamed, "{%.*s}%s", (int)size, key, key + size);
                }
            }
            visited |= UINT64_C(1) << partition_of(kv_slice_of_text(renamed));
        }
        visits += __builtin_popcountll(visited);
    }
    return visits / (double)count;
}

/* `advised` has the patterns in their order, each followed by a space. `heavy` is the beginning of
 * the stem that is rejected, or "". */
static void expect(load *draw, const char *advised, const char *heavy)
{
    static const struct {
        uint32_t partitions;
        size_t samples;
    } runs[] = {{3, 1000}, {8, 400}, {8, SAMPLES_MAX}, {63, 1000}};
    for (size_t r = 0; r < sizeof runs / sizeof *runs; r++) {
        kv_prng_init(&prng, r + 1);
        const struct stems_advice advice = advise(draw, runs[r].partitions, runs[r].samples);
        char found[STEMS_PATTERNS_MAX * KEY_BYTES] = "";
        double promised = advice.visits;
        for (uint32_t p = 0; p < advice.count; p++) {
            const size_t used = strlen(found);
            (void)snprintf(found + used, sizeof found - used, "%s ", text_of(&advice.patterns[p]));
            promised -= advice.patterns[p].saved;
        }
        assert_string_equal(found, advised);
        assert_true(fabs(promised - visits_after(&advice)) < 0.08);
        assert_int_equal(advice.heavy.stem_size > 0, heavy[0] != '\0');
        assert_true(advice.heavy.stem_size >= strlen(heavy));
        assert_true(heavy[0] == '\0' || memcmp(advice.heavy.key.data, heavy, strlen(heavy)) == 0);
    }
}

/* ---- The patterns that save most ---- */

static void tenant(unsigned id)
{
    KEY("tenant:%u:cart", id);
    KEY("tenant:%u:orders", id);
    KEY("tenant:%u", id);
}

static void tenants(void)
{
    tenant(any(100000));
}

static void skewed_tenants(void)
{
    tenant(skewed());
}

CASE(tenants_get_their_own_tags)
{
    expect(tenants, "tenant:*: ", "");
    expect(skewed_tenants, "tenant:*: ", "");
}

static void uuids(void)
{
    const unsigned a = any(UINT32_MAX), b = any(0x10000);
    KEY("app/prod/accounts/%08x-%04x-4a7e/balance", a, b);
    KEY("app/prod/accounts/%08x-%04x-4a7e/ledger/%u", a, b, any(1000));
}

static void addresses(void)
{
    const unsigned user = any(50000), host = any(30);
    KEY("%c%u.smith@mail%u.example|inbox", 'a' + user % 26, user, host);
    KEY("%c%u.smith@mail%u.example|unread", 'a' + user % 26, user, host);
}

CASE(a_stem_takes_a_whole_id_that_has_other_separators)
{
    expect(uuids, "app/prod/accounts/*/ ", "");
    expect(addresses, "*| ", "");
}

static void devices(void)
{
    const unsigned id = any(30000);
    KEY("dev%u_state", id);
    KEY("dev%u_seen", id);
}

CASE(a_prefix_may_end_before_a_number)
{
    expect(devices, "dev*_ ", "");
}

static void two_kinds(void)
{
    const unsigned id = any(100000);
    if (any(5) < 3) {
        tenant(id);
    } else {
        KEY("game/%u/board", id);
        KEY("game/%u/clock", id);
    }
}

static void two_regions(void)
{
    const char *region = any(4) == 0 ? "us" : "eu";
    const unsigned id = any(100000);
    KEY("shop:%s:%u:cart", region, id);
    KEY("shop:%s:%u:total", region, id);
    KEY("shop:%s:%u:coupons", region, id);
}

CASE(each_family_of_keys_gets_its_pattern)
{
    expect(two_kinds, "tenant:*: game/*/ ", "");
    expect(two_regions, "shop:eu:*: shop:us:*: ", "");
}

static void tenants_with_a_counter(void)
{
    const unsigned id = any(100000);
    KEY("tenant:%u:cart", id);
    KEY("tenant:%u:orders", id);
    KEY("stats:orders");
}

CASE(a_shared_key_stays_out_of_the_tags)
{
    expect(tenants_with_a_counter, "tenant:*: ", "");
}

static void transfers(void)
{
    KEY("account:%u:balance", any(100000));
    KEY("account:%u:balance", any(100000));
}

static void tagged(void)
{
    const unsigned id = any(100000);
    KEY("{a%u}:x:%u:1", any(1000), id);
    KEY("{b%u}:x:%u:2", any(1000), id);
}

static void rare_tenants(void)
{
    any(20) == 0 ? tenants() : transfers();
}

static void long_stems(void)
{
    const unsigned id = any(100000);
    KEY("%0127u:a", id);
    KEY("%0127u:b", id);
}

static void closing_braces(void)
{
    const unsigned id = any(100000);
    KEY("}%u:a", id);
    KEY("}%u:b", id);
}

CASE(nothing_is_advised_where_tags_gain_little_or_cannot_be_written)
{
    expect(tagged, "", "");
    expect(long_stems, "", "");
    expect(closing_braces, "", "");
    /* One tag for all accounts would save the visits. */
    expect(transfers, "", "account");
    expect(rare_tenants, "", "account");
}

CASE(nothing_is_advised_for_one_partition_or_from_few_samples)
{
    kv_prng_init(&prng, 1);
    assert_int_equal(advise(tenants, 1, SAMPLES_MAX).count, 0);
    assert_int_equal(advise(tenants, 8, 0).count, 0);
    assert_int_equal(advise(tenants, 8, STEMS_SAMPLES_MIN - 1).count, 0);
    assert_int_equal(advise(tenants, 8, STEMS_SAMPLES_MIN).count, 1);
}

static void weighty_tenants(void)
{
    const bool is_tenant = any(20) == 0;
    is_tenant ? tenants() : transfers();
    samples[count].weight = is_tenant ? 100 : 1;
}

CASE(a_sample_counts_by_its_weight)
{
    kv_prng_init(&prng, 1);
    const struct stems_advice advice = advise(weighty_tenants, 8, SAMPLES_MAX);
    assert_int_equal(advice.count, 1);
    assert_true(advice.patterns[0].saved > 1);
}

/* ---- No heavy stem is advised ---- */

static void queues(void)
{
    static const char *const kinds[] = {"mail", "images", "billing"};
    const char *queue = kinds[any(3)];
    KEY("queue:%s:waiting", queue);
    KEY("queue:%s:job%u", queue, any(100000));
}

/* No second is frequent among all samples. */
static void clock_ticks(void)
{
    const unsigned second = 1700000000 + (unsigned)count / SAMPLES_PER_PERIOD;
    KEY("%u:hits", second);
    KEY("%u:url%u", second, any(100000));
}

static void one_large_tenant(void)
{
    tenant(any(5) < 2 ? 7 : any(100000));
}

CASE(a_stem_that_would_take_a_partition_is_not_advised)
{
    expect(queues, "", "queue:");
    expect(clock_ticks, "", "17000000");
    expect(one_large_tenant, "", "tenant");
}

static void tenants_and_queues(void)
{
    any(2) == 0 ? tenants() : queues();
}

static void tenants_and_a_date(void)
{
    if (any(3) == 0) {
        KEY("tenant:2027-01-10:visits");
        KEY("tenant:2027-01-10:page%u", any(1000));
    } else {
        tenants();
    }
}

CASE(a_heavy_stem_spoils_only_its_own_pattern)
{
    expect(tenants_and_queues, "tenant:*: ", "queue:");
    expect(tenants_and_a_date, "", "tenant");
}

static void passing_burst(void)
{
    tenant(count >= 100 && count < 180 ? 7 : any(100000));
}

CASE(a_passing_burst_of_one_tenant_does_not_count)
{
    expect(passing_burst, "tenant:*: ", "");
}

CASES_MAIN(NULL, NULL)
