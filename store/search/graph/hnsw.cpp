#include "store/search/graph/hnsw.h"

#include <hnswlib/hnswlib.h>
#include <string_view>
#include <unordered_map>

namespace
{

constexpr size_t CAPACITY_MIN = 1024;
/* More equal vectors than links would link only to each other, and trap the searches that reach them. */
constexpr unsigned COPIES_MAX = 3;

/* The graph measures with the kernel of the exact search, which is chosen for this processor at run time. */
struct space final : hnswlib::SpaceInterface<float> {
    hnsw_config config;

    explicit space(const hnsw_config &given) : config(given)
    {
    }

    static float distance(const void *a, const void *b, const void *ctx)
    {
        const auto *c = static_cast<const hnsw_config *>(ctx);
        const auto *other = static_cast<const float *>(b);
        return c->kernel(static_cast<const float *>(a), other, c->stride, other);
    }

    size_t get_data_size() override
    {
        return config.stride * sizeof(float);
    }

    hnswlib::DISTFUNC<float> get_dist_func() override
    {
        return distance;
    }

    void *get_dist_func_param() override
    {
        return &config;
    }
};

} // namespace

struct hnsw {
    space metric;
    hnswlib::HierarchicalNSW<float> graph;
    std::unordered_map<size_t, unsigned> copies; /* by the hash of a vector */

    explicit hnsw(const hnsw_config &c) : metric(c), graph(&metric, CAPACITY_MIN, c.m, c.ef_construction)
    {
    }
};

hnsw *hnsw_new(const hnsw_config *config)
{
    try {
        return new hnsw(*config);
    } catch (const std::exception &) {
        return nullptr;
    }
}

void hnsw_free(hnsw *h)
{
    delete h;
}

static size_t hash_of(const hnsw *h, const void *vector)
{
    return std::hash<std::string_view>()({static_cast<const char *>(vector), h->graph.data_size_});
}

hnsw_result hnsw_put(hnsw *h, uint32_t id, const float *vector)
{
    try {
        const auto node = h->graph.label_lookup_.find(id);
        const char *old = node != h->graph.label_lookup_.end() ? h->graph.getDataByInternalId(node->second) : nullptr;
        if (old != nullptr && memcmp(old, vector, h->graph.data_size_) == 0) {
            return HNSW_PUT;
        }
        unsigned &copies = h->copies[hash_of(h, vector)];
        if (copies == COPIES_MAX) {
            return HNSW_LEFT_OUT;
        }
        copies++;
        if (old != nullptr && --h->copies[hash_of(h, old)] == 0) {
            h->copies.erase(hash_of(h, old));
        }
        if (h->graph.cur_element_count == h->graph.max_elements_) {
            h->graph.resizeIndex(h->graph.max_elements_ + h->graph.max_elements_ / 8);
        }
        h->graph.addPoint(vector, id);
        return HNSW_PUT;
    } catch (const std::exception &) {
        return HNSW_FAILED;
    }
}

size_t hnsw_search(const hnsw *h, const float *vector, size_t n, uint32_t *ids)
{
    try {
        auto farthest_first = h->graph.searchKnn(vector, n);
        const size_t found = farthest_first.size();
        for (size_t i = found; i > 0; farthest_first.pop()) {
            ids[--i] = static_cast<uint32_t>(farthest_first.top().second);
        }
        return found;
    } catch (const std::exception &) {
        return 0;
    }
}
