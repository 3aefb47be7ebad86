/* canonical's C-Raft as a core: its interface for disks, networks and clocks (struct raft_io) is the simulator's. */

#include "protocol.h"

#include "map.h"
#include "message.h"

#define TICK_US 25000
#ifndef RELEASE
#define RELEASE "0.15.0"
#endif

/* A callback of the library that must wait: for a sync, or only until the present one has returned. */
struct later {
    long long token; /* 0: no sync */
    void (*call)(struct core *, void *request);
    void *request;
    struct later *next;
};

struct core {
    struct raft raft;
    struct raft_io io;
    struct raft_fsm fsm;
    struct map map;
    struct later *later;
    raft_io_tick_cb tick;
    raft_io_recv_cb receive;
    long long now, ticked, tokens;
    unsigned random;
    raft_term term;
    raft_id vote;
    raft_index first, next; /* of the entries on the disk */
    bytes snapshot;         /* as on the disk */
    bytes *loaded;          /* entries that survived a crash, by index */
    raft_term *terms;       /* of the entries, by index: the library does not say what it applies */
    raft_index installing;  /* the index of a leader's snapshot, until it replaces the map */
    bool first_entry;       /* whether a new leader begins with an entry of its term: see README.md */
    raft_term led;          /* the last term in which it did */
    char order[64];         /* the request for other members that is open; "" if there is none */
    uint64_t wanted;        /* its voters, as bits */
    struct raft_change change;
    bool standbys; /* whether voters that leave stay as standbys, which get the log but have no vote */
    bool changing; /* whether the library works on a step of it */
};

#define MOST 10000 /* entries */

static void call_later(struct core *n, long long token, void (*call)(struct core *, void *), void *request) {
    struct later *l = malloc(sizeof *l), **last = &n->later;
    *l = (struct later){token, call, request, NULL};
    while (*last) last = &(*last)->next;
    *last = l;
}

/* Calls what waited for this sync, or an earlier one. */
static void call_due(struct core *n, long long token) {
    for (struct later **l = &n->later; *l;) {
        struct later due = **l;
        if (due.token > token) {
            l = &(*l)->next;
            continue;
        }
        free(*l), *l = due.next;
        due.call(n, due.request);
        l = &n->later; /* it may have asked for more */
    }
}

static void keep(const char *key, struct writer w) { write_key(key, (bytes){w.base, w.len}), free(w.base); }

static void keep_vote(struct core *n) {
    struct writer w = {0};
    put(&w, n->term), put(&w, n->vote);
    keep("vote", w), sync_now();
}

/* -- struct raft_io ------------------------------------------------------------------------------------------------ */
static int io_init(struct raft_io *io, raft_id id, const char *address) { return (void)io, (void)id, (void)address, 0; }
static void io_close(struct raft_io *io, raft_io_close_cb closed) { closed(io); }
static raft_time io_time(struct raft_io *io) { return ((struct core *)io->impl)->now / 1000; }
static int io_random(struct raft_io *io, int min, int max) {
    struct core *n = io->impl;
    n->random = n->random * 1103515245 + 12345;
    return min + (int)((n->random >> 8) % (unsigned)(max - min));
}
static int io_start(struct raft_io *io, unsigned ms, raft_io_tick_cb tick, raft_io_recv_cb receive) {
    struct core *n = io->impl;
    return (void)ms, n->tick = tick, n->receive = receive, 0;
}
static int io_set_term(struct raft_io *io, raft_term term) {
    struct core *n = io->impl;
    return n->term = term, n->vote = 0, keep_vote(n), 0;
}
static int io_set_vote(struct raft_io *io, raft_id vote) {
    struct core *n = io->impl;
    return n->vote = vote, keep_vote(n), 0;
}

static void append(struct core *n, const struct raft_entry *entries, unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        char key[24];
        struct writer w = {0};
        n->terms[n->next] = entries[i].term;
        sprintf(key, "%llu", n->next++);
        put_entries(&w, &entries[i], 1), keep(key, w);
    }
}
static void appended(struct core *n, void *request) {
    struct raft_io_append *r = request;
    (void)n, r->cb(r, 0);
}
static int io_append(
    struct raft_io *io, struct raft_io_append *r, const struct raft_entry entries[], unsigned count,
    raft_io_append_cb cb
) {
    struct core *n = io->impl;
    append(n, entries, count), r->cb = cb;
    call_later(n, ++n->tokens, appended, r), sync_later(n->tokens);
    return 0;
}
static void drop(raft_index index) {
    char key[24];
    sprintf(key, "%llu", index), write_key(key, (bytes){0});
}
static int io_truncate(struct raft_io *io, raft_index index) {
    struct core *n = io->impl;
    while (n->next > index) drop(--n->next);
    return 0;
}
static int io_bootstrap(struct raft_io *io, const struct raft_configuration *members) {
    struct core *n = io->impl;
    struct raft_entry first = {.term = 1, .type = RAFT_CHANGE};
    assert(raft_configuration_encode(members, &first.buf) == 0);
    append(n, &first, 1);
    /* and what io_load will find */
    struct writer w = {0};
    put_entries(&w, &first, 1), n->loaded[1] = (bytes){w.base, w.len};
    return n->term = 1, raft_free(first.buf.base), keep_vote(n), 0;
}

static void sent(struct core *n, void *request) {
    struct raft_io_send *r = request;
    (void)n;
    if (r->cb) r->cb(r, 0); /* a transfer of leadership asks for none */
}
static int io_send(struct raft_io *io, struct raft_io_send *r, const struct raft_message *m, raft_io_send_cb cb) {
    static const char *kinds[] = {
        "", "AppendEntries", "AppendEntriesResult", "RequestVote", "RequestVoteResult", "InstallSnapshot", "TimeoutNow",
    };
    struct writer w = put_message(m);
    send_to((int)m->server_id, (bytes){w.base, w.len}, kinds[m->type]), free(w.base);
    return r->cb = cb, call_later(io->impl, 0, sent, r), 0;
}

/* Returns a snapshot as the library wants it, from the bytes on the disk. */
static struct raft_snapshot *get_snapshot(bytes data) {
    struct reader r = {data.base};
    struct raft_snapshot *s = raft_calloc(1, sizeof *s);
    s->index = get(&r), s->term = get(&r), s->configuration_index = get(&r);
    get_members(&r, &s->configuration);
    s->bufs = raft_malloc(sizeof *s->bufs), s->n_bufs = 1, *s->bufs = get_buffer(&r);
    return s;
}
static void stored(struct core *n, void *request) {
    struct raft_io_snapshot_put *r = request;
    (void)n, r->cb(r, 0);
}
static int io_snapshot_put(
    struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *r, const struct raft_snapshot *s,
    raft_io_snapshot_put_cb cb
) {
    struct core *n = io->impl;
    struct writer w = {0};
    put(&w, s->index), put(&w, s->term), put(&w, s->configuration_index), put_members(&w, &s->configuration);
    assert(s->n_bufs == 1);
    put(&w, s->bufs[0].len), put_data(&w, s->bufs[0].base, s->bufs[0].len);
    free(n->snapshot.base), n->snapshot = (bytes){w.base, w.len};
    write_key("snapshot", n->snapshot);
    if (trailing == 0) { /* it came from the leader, and replaces the whole log */
        while (n->next > n->first) drop(--n->next);
        n->first = n->next = s->index + 1;
        n->installing = s->index, n->terms[s->index] = s->term;
    }
    while (n->first + trailing <= s->index) drop(n->first++);
    r->cb = cb, call_later(n, ++n->tokens, stored, r), sync_later(n->tokens);
    return 0;
}
static void fetched(struct core *n, void *request) {
    struct raft_io_snapshot_get *r = request;
    r->cb(r, get_snapshot(n->snapshot), 0);
}
static int io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *r, raft_io_snapshot_get_cb cb) {
    return r->cb = cb, call_later(io->impl, 0, fetched, r), 0;
}

/* Hands over what survived. A crash while a snapshot replaced the log may have left entries that do not fit to it. */
static int io_load(
    struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *start,
    struct raft_entry *entries[], size_t *count
) {
    struct core *n = io->impl;
    *term = n->term, *vote = n->vote, *snapshot = NULL, *entries = NULL, *count = 0;
    raft_index last = 0;
    n->first = 1;
    if (n->snapshot.base) {
        *snapshot = get_snapshot(n->snapshot);
        last = (*snapshot)->index;
        struct reader r = {n->loaded[last].base};
        bool fits = r.at && (get(&r), get(&r) == (*snapshot)->term);
        /* Without that entry, the snapshot came from a leader, and the entries behind it were appended later. */
        for (raft_index i = 1; !fits && i < (r.at ? MOST : last); i++)
            if (n->loaded[i].base) drop(i), n->loaded[i].base = NULL;
        n->first = last + 1;
        while (fits && n->loaded[n->first - 1].base) n->first--;
    }
    for (n->next = n->first; n->loaded[n->next].base; n->next++);
    if (n->next <= last) n->next = last + 1;
    *start = n->first, *count = n->next - n->first;
    if (*count == 0) return 0;
    struct writer w = {0};
    put(&w, *count);
    for (raft_index i = n->first; i < n->next; i++) put_data(&w, n->loaded[i].base + 8, n->loaded[i].len - 8);
    unsigned found;
    *entries = get_entries(&(struct reader){w.base}, &found, w.len);
    for (unsigned i = 0; i < found; i++) n->terms[n->first + i] = (*entries)[i].term;
    return free(w.base), 0;
}

/* -- struct raft_fsm ----------------------------------------------------------------------------------------------- */
static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *command, void **result) {
    struct core *n = fsm->data;
    char *copy = strdup(command->base);
    unsigned hash = 0;
    for (const char *letter = copy; *letter; letter++) hash = hash * 31 + *letter;
    applied(n->raft.last_applied + 1, n->terms[n->raft.last_applied + 1], hash);
    *result = map_apply(&n->map, copy);
    return free(copy), 0;
}
static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count) {
    struct map *m = &((struct core *)fsm->data)->map;
    struct writer w = {0};
    put(&w, m->count);
    for (int i = 0; i < m->count; i++) {
        put_data(&w, m->pairs[i].key, strlen(m->pairs[i].key) + 1);
        put_data(&w, m->pairs[i].value, strlen(m->pairs[i].value) + 1);
    }
    *buffers = raft_malloc(sizeof **buffers), *count = 1;
    **buffers = (struct raft_buffer){raft_malloc(w.len), w.len};
    return memcpy((*buffers)->base, w.base, w.len), free(w.base), 0;
}
static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buffer) {
    struct core *n = fsm->data;
    struct map *m = &n->map;
    struct reader r = {buffer->base};
    if (n->installing) restored_snapshot(n->installing, n->terms[n->installing]), n->installing = 0;
    map_clear(m);
    for (uint64_t left = get(&r); left; left--) {
        const char *key = (const char *)r.at, *value = key + strlen(key) + 1;
        map_write(m, key, value), r.at = (const uint8_t *)value + strlen(value) + 1;
    }
    return raft_free(buffer->base), 0;
}

/* -- the core ------------------------------------------------------------------------------------------------------ */
struct core *core_boot(struct boot *b, long long now) {
    struct core *n = calloc(1, sizeof *n);
    char address[24];
    n->now = n->ticked = now, n->random = b->seed, n->first = n->next = 1;
    n->loaded = calloc(MOST, sizeof *n->loaded), n->terms = calloc(MOST, sizeof *n->terms);
    n->io = (struct raft_io){
        .version = 1, .impl = n, .init = io_init, .close = io_close, .load = io_load, .start = io_start,
        .bootstrap = io_bootstrap, .set_term = io_set_term, .set_vote = io_set_vote, .send = io_send,
        .append = io_append, .truncate = io_truncate, .snapshot_put = io_snapshot_put,
        .snapshot_get = io_snapshot_get, .time = io_time, .random = io_random,
    };
    n->fsm = (struct raft_fsm){
        .version = 1, .data = n, .apply = fsm_apply, .snapshot = fsm_snapshot, .restore = fsm_restore,
    };
    sprintf(address, "%d", b->name);
    assert(raft_init(&n->raft, &n->io, &n->fsm, b->name, address) == 0);
    raft_set_election_timeout(&n->raft, 250), raft_set_heartbeat_timeout(&n->raft, 50);
    raft_set_pre_vote(&n->raft, strstr(b->settings, "\"pre_vote\":true") != NULL);
    const char *every = strstr(b->settings, "\"snapshot_every\":");
    raft_set_snapshot_threshold(&n->raft, every ? strtoul(every + 17, NULL, 10) : 1024);
    raft_set_snapshot_trailing(&n->raft, 5);
    const char *key;
    bool began = false;
    for (bytes data; survived(b, &key, &data); began = true) {
        if (!strcmp(key, "vote")) {
            struct reader r = {data.base};
            n->term = get(&r), n->vote = get(&r), free(data.base);
        } else {
            *(strcmp(key, "snapshot") ? &n->loaded[strtoul(key, NULL, 10)] : &n->snapshot) = data;
        }
    }
    if (!began && b->count > 0) {
        struct raft_configuration members;
        raft_configuration_init(&members);
        for (int i = 0; i < b->count; i++) {
            sprintf(address, "%d", b->members[i]);
            assert(raft_configuration_add(&members, b->members[i], address, RAFT_VOTER) == 0);
        }
        assert(raft_bootstrap(&n->raft, &members) == 0);
        raft_configuration_close(&members);
    }
    assert(raft_start(&n->raft) == 0);
#ifndef RAFT_VERSION_NUMBER /* later releases do it themselves */
    n->first_entry = strstr(b->settings, "\"first_entry\":true") != NULL;
#endif
    n->standbys = strstr(b->settings, "\"standbys\":true") != NULL;
    if (n->raft.state == RAFT_LEADER && strstr(b->settings, "\"new_term_alone\":true")) { /* see README.md */
        n->raft.current_term = ++n->term, n->raft.voted_for = n->vote = b->name, keep_vote(n);
    }
    for (int i = 0; i < MOST; i++) free(n->loaded[i].base);
    return free(n->loaded), n;
}

void core_tick(struct core *n, long long now) {
    n->now = now;
    if (now - n->ticked >= TICK_US) n->ticked = now, n->tick(&n->io);
}

void core_message(struct core *n, int from, bytes data) {
    struct raft_message m = get_message(data);
    char address[24];
    sprintf(address, "%d", from);
    m.server_id = from, m.server_address = address;
    n->receive(&n->io, &m), free(data.base);
}

/* A client's request. */
struct request {
    union { struct raft_apply apply; struct raft_barrier barrier; struct raft_transfer transfer; };
    struct core *node;
    char id[64], key[64];
};
static void answer(struct request *r, int status, const char *result) {
    reply(r->id, status == 0 ? "ok" : "info", status == 0 ? result : "null"), free(r); /* it may still happen */
}
static void applied_one(struct raft_apply *apply, int status, void *result) {
    answer((struct request *)apply, status, result), free(status == 0 ? result : NULL);
}
static void caught_up(struct raft_barrier *barrier, int status) {
    struct request *r = (struct request *)barrier;
    answer(r, status, map_read(&r->node->map, r->key));
}
static void transferred(struct raft_transfer *transfer) { free(transfer); }

/* Takes the next step towards the wanted voters. The library changes one server at a time: add, promote, remove. */
static void changed(struct raft_change *change, int status) {
    struct core *n = change->data;
    n->changing = false;
    if (status != 0 && *n->order) reply(n->order, "info", "null"), *n->order = 0;
}
static void confirmed(struct raft_barrier *barrier, int status) {
    struct request *r = (struct request *)barrier;
    r->node->changing = false, answer(r, status, "null");
}
static void change_members(struct core *n) {
    const struct raft_configuration *c = &n->raft.configuration;
    uint64_t known = 0, voters = 0;
    for (unsigned i = 0; i < c->n; i++) {
        known |= 1ull << c->servers[i].id, voters |= (uint64_t)(c->servers[i].role == RAFT_VOTER) << c->servers[i].id;
    }
    uint64_t missing = n->wanted & ~voters, extra = (n->standbys ? voters : known) & ~n->wanted;
    uint64_t others = extra & ~(1ull << n->raft.id);
    int refused;
    n->change.data = n;
    if (missing) {
        int id = __builtin_ctzll(missing);
        char address[24];
        sprintf(address, "%d", id);
        refused = known >> id & 1 ? raft_assign(&n->raft, &n->change, id, RAFT_VOTER, changed)
                                  : raft_add(&n->raft, &n->change, id, address, changed);
    } else if (others) {
        refused = n->standbys ? raft_assign(&n->raft, &n->change, __builtin_ctzll(others), RAFT_STANDBY, changed)
                              : raft_remove(&n->raft, &n->change, __builtin_ctzll(others), changed);
    } else if (extra) { /* the leader hands over first, as dqlite's does */
        struct raft_transfer *transfer = calloc(1, sizeof *transfer);
        if (raft_transfer(&n->raft, transfer, __builtin_ctzll(n->wanted), transferred)) free(transfer);
        refused = 1;
    } else { /* an entry of an earlier leader may have these voters, and not be committed yet */
        struct request *r = calloc(1, sizeof *r);
        strcpy(r->id, n->order), r->node = n;
        if ((refused = raft_barrier(&n->raft, &r->barrier, confirmed))) free(r);
        else *n->order = 0;
    }
    n->changing = !refused;
    if (refused) reply(n->order, "info", "null"), *n->order = 0;
}

void core_request(struct core *n, const char *id, const char *f, const char *key, const char *value) {
    if (!strcmp(f, "members")) {
        if (n->raft.state != RAFT_LEADER || n->changing || *n->order) return reply(id, "fail", "null");
        snprintf(n->order, sizeof n->order, "%s", id), n->wanted = 0;
        for (char *rest = (char *)value; *rest != ']';) n->wanted |= 1ull << strtoul(rest + 1, &rest, 10);
        return;
    }
    struct request *r = calloc(1, sizeof *r);
    snprintf(r->id, sizeof r->id, "%s", id), snprintf(r->key, sizeof r->key, "%s", key), r->node = n;
    if (!strcmp(f, "transfer")) {
        bool begun = raft_transfer(&n->raft, &r->transfer, strtoull(value, NULL, 10), transferred) == 0;
        reply(id, begun ? "ok" : "fail", "null"), free(begun ? NULL : r);
        return;
    }
    int refused;
    if (!strcmp(f, "read")) { /* the library has no ReadIndex: a barrier goes through the log */
        refused = raft_barrier(&n->raft, &r->barrier, caught_up);
    } else {
        struct raft_buffer command = {.len = strlen(f) + strlen(key) + strlen(value) + 3};
        command.base = raft_malloc(command.len);
        sprintf(command.base, "%s\n%s\n%s", f, key, value);
        refused = raft_apply(&n->raft, &r->apply, &command, 1, applied_one);
        raft_free(refused ? command.base : NULL);
    }
    if (refused) reply(id, "fail", "null"), free(r);
}

void core_synced(struct core *n, long long token, bool ok) { (void)ok, call_due(n, token); }

static void committed_first(struct raft_barrier *barrier, int status) { (void)status, free(barrier); }

struct state core_finish(struct core *n) {
    static const char *roles[] = {"follower", "follower", "candidate", "leader"};
    if (n->first_entry && n->raft.state == RAFT_LEADER && n->led != n->raft.current_term) {
        struct raft_barrier *barrier = calloc(1, sizeof *barrier);
        n->led = n->raft.current_term;
        if (raft_barrier(&n->raft, barrier, committed_first)) free(barrier);
    }
    call_due(n, 0);
    if (*n->order && !n->changing) change_members(n), call_due(n, 0);
    const struct raft *r = &n->raft;
    if (r->state == RAFT_UNAVAILABLE) node_died("the library shut itself down; LIBRAFT_TRACE=1 shows why");
    return (struct state){roles[r->state], r->current_term, r->commit_index, r->last_applied, n->now + TICK_US};
}

void core_end(struct core *n) { free(n->terms); /* the rest is small, and the library frees it only after a clean end */ }

/* The library writes padding that it never set. Equal runs must write equal bytes, so its memory begins with zeros. */
static void *heap_malloc(void *data, size_t size) { return (void)data, calloc(1, size); }
static void *heap_calloc(void *data, size_t count, size_t size) { return (void)data, calloc(count, size); }
static void *heap_realloc(void *data, void *old, size_t size) { return (void)data, realloc(old, size); }
static void *heap_aligned(void *data, size_t to, size_t size) { return (void)data, aligned_alloc(to, size); }
static void heap_free(void *data, void *old) { (void)data, free(old); }
static void heap_free_aligned(void *data, size_t to, void *old) { (void)data, (void)to, free(old); }
static struct raft_heap heap = {NULL, heap_malloc, heap_free, heap_calloc, heap_realloc, heap_aligned, heap_free_aligned};

#define HELLO(requests, settings)                                                                   \
    "{\"protocol\": 1, \"name\": \"canonical raft " RELEASE "\", \"fresh_numbers\": true,"          \
    " \"requests\": [\"read\", \"write\", \"cas\", \"incr\", \"transfer\"" requests "],"            \
    " \"settings\": {\"pre_vote\": [false, true], \"snapshot_every\": [20, 100, 1024],"              \
    " \"first_entry\": [true]" settings "}}"

int main(int count, char *words[]) {
    raft_heap_set(&heap);
    if (count < 2 || strcmp(words[1], "members")) return serve(HELLO("", ""));
    return serve(HELLO(", \"members\"", ", \"standbys\": [false, true], \"new_term_alone\": [true]"));
}
