/* Messages and snapshots as bytes: numbers of eight bytes, and data with its length. */

#include <raft.h>

struct writer { uint8_t *base; size_t len; };
struct reader { const uint8_t *at; };

static void put_data(struct writer *w, const void *data, size_t len) {
    w->base = realloc(w->base, w->len + len);
    memcpy(w->base + w->len, data, len);
    w->len += len;
}
static void put(struct writer *w, uint64_t number) { put_data(w, &number, sizeof number); }
static uint64_t get(struct reader *r) {
    uint64_t number;
    memcpy(&number, r->at, sizeof number);
    r->at += sizeof number;
    return number;
}
static struct raft_buffer get_buffer(struct reader *r) {
    struct raft_buffer buffer = {.len = get(r)};
    buffer.base = raft_malloc(buffer.len + 1);
    memcpy(buffer.base, r->at, buffer.len);
    r->at += buffer.len;
    return buffer;
}

static void put_members(struct writer *w, const struct raft_configuration *c) {
    put(w, c->n);
    for (unsigned i = 0; i < c->n; i++) put(w, c->servers[i].id), put(w, c->servers[i].role);
}
static void get_members(struct reader *r, struct raft_configuration *c) {
    raft_configuration_init(c);
    for (uint64_t left = get(r); left; left--) {
        uint64_t id = get(r);
        char address[24];
        sprintf(address, "%llu", (unsigned long long)id);
        assert(raft_configuration_add(c, id, address, (int)get(r)) == 0);
    }
}

static void put_entries(struct writer *w, const struct raft_entry *entries, unsigned n) {
    put(w, n);
    for (unsigned i = 0; i < n; i++) {
        if (entries[i].type == RAFT_BARRIER) memset(entries[i].buf.base, 0, entries[i].buf.len); /* never initialised */
        put(w, entries[i].term), put(w, entries[i].type), put(w, entries[i].buf.len);
        put_data(w, entries[i].buf.base, entries[i].buf.len);
    }
}
/* Reads entries. Their data is one batch, which the library frees as a whole. */
static struct raft_entry *get_entries(struct reader *r, unsigned *n, size_t most) {
    *n = get(r);
    if (*n == 0) return NULL;
    struct raft_entry *entries = raft_calloc(*n, sizeof *entries);
    uint8_t *batch = raft_malloc(most), *next = batch;
    for (unsigned i = 0; i < *n; i++) {
        struct raft_entry *e = &entries[i];
        e->term = get(r), e->type = get(r), e->buf.len = get(r), e->buf.base = next, e->batch = batch;
        memcpy(next, r->at, e->buf.len);
        r->at += e->buf.len, next += e->buf.len;
    }
    return entries;
}

static struct writer put_message(const struct raft_message *m) {
    struct writer w = {0};
    put(&w, m->type);
    switch (m->type) {
    case RAFT_IO_APPEND_ENTRIES: {
        const struct raft_append_entries *a = &m->append_entries;
        put(&w, a->term), put(&w, a->prev_log_index), put(&w, a->prev_log_term), put(&w, a->leader_commit);
        put_entries(&w, a->entries, a->n_entries);
        break;
    }
    case RAFT_IO_APPEND_ENTRIES_RESULT: {
        const struct raft_append_entries_result *a = &m->append_entries_result;
        put(&w, a->term), put(&w, a->rejected), put(&w, a->last_log_index);
        break;
    }
    case RAFT_IO_REQUEST_VOTE: {
        const struct raft_request_vote *v = &m->request_vote;
        put(&w, v->term), put(&w, v->candidate_id), put(&w, v->last_log_index), put(&w, v->last_log_term);
        put(&w, v->disrupt_leader), put(&w, v->pre_vote);
        break;
    }
    case RAFT_IO_REQUEST_VOTE_RESULT: {
        const struct raft_request_vote_result *v = &m->request_vote_result;
        put(&w, v->term), put(&w, v->vote_granted), put(&w, v->pre_vote);
        break;
    }
    case RAFT_IO_INSTALL_SNAPSHOT: {
        const struct raft_install_snapshot *s = &m->install_snapshot;
        put(&w, s->term), put(&w, s->last_index), put(&w, s->last_term), put(&w, s->conf_index);
        put_members(&w, &s->conf), put(&w, s->data.len), put_data(&w, s->data.base, s->data.len);
        break;
    }
    default: {
        const struct raft_timeout_now *t = &m->timeout_now;
        put(&w, t->term), put(&w, t->last_log_index), put(&w, t->last_log_term);
    }
    }
    return w;
}

static struct raft_message get_message(bytes data) {
    struct reader r = {data.base};
    struct raft_message m = {.type = get(&r)};
    switch (m.type) {
    case RAFT_IO_APPEND_ENTRIES: {
        struct raft_append_entries *a = &m.append_entries;
        a->term = get(&r), a->prev_log_index = get(&r), a->prev_log_term = get(&r), a->leader_commit = get(&r);
        a->entries = get_entries(&r, &a->n_entries, data.len);
        break;
    }
    case RAFT_IO_APPEND_ENTRIES_RESULT: {
        struct raft_append_entries_result *a = &m.append_entries_result;
        a->term = get(&r), a->rejected = get(&r), a->last_log_index = get(&r);
        break;
    }
    case RAFT_IO_REQUEST_VOTE: {
        struct raft_request_vote *v = &m.request_vote;
        v->term = get(&r), v->candidate_id = get(&r), v->last_log_index = get(&r), v->last_log_term = get(&r);
        v->disrupt_leader = get(&r), v->pre_vote = get(&r);
        break;
    }
    case RAFT_IO_REQUEST_VOTE_RESULT: {
        struct raft_request_vote_result *v = &m.request_vote_result;
#ifdef RAFT_VERSION_NUMBER
        v->version = 2; /* later releases heed pre_vote only then */
#endif
        v->term = get(&r), v->vote_granted = get(&r), v->pre_vote = get(&r);
        break;
    }
    case RAFT_IO_INSTALL_SNAPSHOT: {
        struct raft_install_snapshot *s = &m.install_snapshot;
        s->term = get(&r), s->last_index = get(&r), s->last_term = get(&r), s->conf_index = get(&r);
        get_members(&r, &s->conf), s->data = get_buffer(&r);
        break;
    }
    default: {
        struct raft_timeout_now *t = &m.timeout_now;
        t->term = get(&r), t->last_log_index = get(&r), t->last_log_term = get(&r);
    }
    }
    return m;
}
