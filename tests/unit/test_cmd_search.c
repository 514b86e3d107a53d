/* The replies of the search commands, and the syntax of queries. */
#include "base/levels.h"
#include "store/arg.h"
#include "store/search/catalog.h"
#include "tests/unit/store_probe.h"

/* Four printable bytes are a float: AAAA is 12.08, BBBB 48.56 and CCCC 195.26. */
#define SHOP                                                                                                           \
    "FT.CREATE i PREFIX 1 p SCHEMA t TEXT u TEXT NOSTEM c TAG INDEXEMPTY n NUMERIC INDEXMISSING g GEO "                \
    "v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2; "                                                          \
    "HSET p1 t Running\\_shoes\\_of\\_leather u red c Red,\\_dark\\_blue n 10 g 13.4,52.5 v AAAA; "                    \
    "HSET p2 t leather\\_shoe,\\_ÄRMEL u runs c a-b@c.d n -0 g 179.99\\_0 v BBBB; "                                   \
    "HSET p3 t users\\.7 c '' v CCCC; HSET other t shoe; SET p4 shoe"
#define PEOPLE                                                                                                         \
    "FT.CREATE j ON JSON SCHEMA $.a AS a TAG $.o[*].n AS n NUMERIC $.t AS t TEXT "                                     \
    "$..v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE; "                                              \
    "JSON.SET k $ {\"a\":[\"x,y\",null,true],\"o\":[{\"n\":1,\"v\":[1,-1]},{\"n\":5,\"v\":[-1,-1]}],"                  \
    "\"t\":[\"one\\_two\",\"three\"]}; "

static const struct {
    const char *query, *dialect, *reply; /* a reply that is an error needs only to begin so */
} queries[] = {
    {"*", "1", "*4 :3 $p1 $p2 $p3"},
    {"", "1", "*1 :0"},
    {"the", "2", "*1 :0"},
    {"shoe", "2", "*3 :2 $p2 $p1"},
    {"shoes", "2", "*3 :2 $p1 $p2"},
    {"run", "2", "*2 :1 $p1"},
    {"the ärmel!", "2", "*2 :1 $p2"},
    {"@t:(IT) @n:[0 10]", "2", "*1 :0"},
    {"@t:\"it\" @n:[0 10]", "1", "*1 :0"},
    {"-@t:(IT) @n:[0 10]", "2", "*1 :0"},
    {"-(@t:(IT) | @n:[0 0])", "2", "*1 :0"},
    {"@t:(IT) | @n:[0 0]", "2", "*2 :1 $p2"},
    {"@t:the ärmel", "2", "*2 :1 $p2"},
    {"@t:(the ärmel) AND @n:[0 0]", "2", "*2 :1 $p2"},
    {"@t|u:run*", "2", "*3 :2 $p1 $p2"},
    {"@t:run* | (@u:run*) => { $weight: 5.0 }", "2", "*3 :2 $p2 $p1"},
    {"*ing *eath*", "2", "*2 :1 $p1"},
    {"%armel%", "2", "*2 :1 $p2"},
    {"%arme%", "2", "*1 :0"},
    {"%%arme%%", "2", "*2 :1 $p2"},
    {"\"shoes of leather\"", "2", "*2 :1 $p1"},
    {"'leather shoes'", "2", "*1 :0"},
    {"(@t:'leather running')", "1", "*2 :1 $p1"},
    {"@t:(\"users\\.7\") @t:users\\.*", "2", "*2 :1 $p3"},
    {"@t:leather red", "1", "*1 :0"},
    {"@t:leather red", "2", "*2 :1 $p1"},
    {"-red leather", "1", "*3 :2 $p2 $p3"},
    {"-red leather", "2", "*2 :1 $p2"},
    {"red | \"ärmel\" @n:[0 0]", "1", "*2 :1 $p2"},
    {"red | \"ärmel\" @n:[0 0]", "2", "*3 :2 $p1 $p2"},
    {"@c:{ RED } @c:{dark blue}@c:{dark\\ b*}", "1", "*2 :1 $p1"},
    {"@c:{a\\-b\\@c\\.d} @c:{\"a-b@c.d\"} @c:{*\\.d}", "2", "*2 :1 $p2"},
    {"@c:{\"\" | red}", "2", "*3 :2 $p1 $p3"},
    {"@n:[(0 +inf]", "1", "*2 :1 $p1"},
    {"@n:[-$x ($x]", "2", "*2 :1 $p2"},
    {"@n:[10 0]", "2", "*1 :0"},
    {"@n>=$x @n:[10] @n<11", "2", "*2 :1 $p1"},
    {"@n!=10", "2", "*3 :2 $p2 $p3"},
    {"ismissing(@n)", "2", "*2 :1 $p3"},
    {"@g:[13.4 52.5 0 m]", "2", "*2 :1 $p1"},
    {"@g:[-179.99 0 2.3 km]", "2", "*2 :1 $p2"},
    {"@g:[-179.99 0 2.2 km]", "2", "*1 :0"},
    {"*=>[KNN 2 @v $v EF_RUNTIME $x AS d]", "2", "*3 :2 $p3 $p2"},
    {"(@t:*)=>[KNN 0 @v $v]", "2", "*1 :0"},
    {"(leather)=>[KNN $x @v $v]=>{$YIELD_DISTANCE_AS: d}", "2", "*3 :2 $p2 $p1"},
    {"@v:[VECTOR_RANGE 22000 $v]=>{$YIELD_DISTANCE_AS: d; $EPSILON: 0.1} shoe", "2", "*2 :1 $p2"},
    {"(shoe", "2", "-Syntax error at offset 5: expected `)`"},
    {"shoe)", "2", "-Syntax error at offset 5"},
    {"shoe |", "2", "-Syntax error"},
    {"\"shoe", "2", "-Syntax error"},
    {"~ärmel", "2", "*4 :3 $p2 $p1 $p3"},
    {"leather ~red", "2", "*3 :2 $p1 $p2"},
    {"~red leather", "2", "*3 :2 $p1 $p2"},
    {"~red leather", "1", "*4 :3 $p1 $p2 $p3"},
    {"-@c:{red} @n:[0 10]", "1", "*3 :2 $p2 $p3"},
    {"-@c:{red} @n:[0 10]", "2", "*2 :1 $p2"},
    {"-red | ärmel", "1", "*2 :1 $p3"},
    {"-red -ärmel", "1", "*2 :1 $p3"},
    {"-red \"leather\"", "1", "*2 :1 $p2"},
    {"w'SH?E'", "2", "*2 :1 $p2"},
    {"@t:(w'?rm*l*')", "2", "*2 :1 $p2"},
    {"w'*n?ng' @c:{x | w'd*k b?u?'}", "2", "*2 :1 $p1"},
    {"w'sh\\?e' | w'sho' | w'$x'", "2", "*1 :0"},
    {"w'sh?e", "2", "-Syntax error"},
    {"w'sh?e'", "1", "-Syntax error at offset 2: wildcard"},
    {"shoe=>{$slop: 1}", "2", "-Syntax error"},
    {"@c:{}", "2", "-Syntax error"},
    {"@c:[1 2]", "2", "-Syntax error at offset 3: a TAG field"},
    {"@n:[nan 1]", "2", "-Syntax error"},
    {"@g:[0 91 1 m]", "2", "-Syntax error"},
    {"@zz:a", "2", "-Unknown field at offset 0 near zz"},
    {"$y", "2", "-No such parameter `y`"},
    {"ismissing(@c)", "2", "-ERR the field `c` needs INDEXMISSING"},
    {"*=>[KNN 1 @v $x]", "2", "-ERR the query vector has 2 bytes"},
    {"red (*=>[KNN 1 @v $v])", "2", "-Syntax error"},
    {"*=>[KNN 1 @v $v] red", "2", "-Syntax error"},
    {"*", "4", "-ERR expected an integer from 1 to 3 after `DIALECT`"},
};

static void expect_query(const char *query, const char *dialect, const char *wanted)
{
    const char *words[] = {"FT.SEARCH", "i", query, "NOCONTENT", "DIALECT", dialect,
                           "PARAMS",    "4", "x",   "10",        "v",       "CCCC"};
    struct iovec argv[12];
    struct probe probe;

    for (unsigned i = 0; i < 12; i++) {
        argv[i] = arg_of(words[i]);
    }
    probe_init(&probe);
    probe_script(&probe, SHOP);
    const char *reply = probe_execute(&probe, argv, 12);
    ck_assert_msg(strncmp(reply, wanted, strlen(wanted) + (wanted[0] != '-')) == 0, "%.80s: got <%s>, want <%s>", query,
                  reply, wanted);
    probe_fini(&probe);
}

START_TEST(query_has_its_matches)
{
    expect_query(queries[_i].query, queries[_i].dialect, queries[_i].reply);
}
END_TEST

static const struct {
    const char *query, *reply;
} compounds[] = {
    {"@t:(user-1)", "*2 :1 $user-1"},
    {"@t:USER--1=>{$weight:2}", "*2 :1 $user-1"},
    {"user-a", "*2 :1 $user-a"},
    {"user-bob|to-be", "*3 :2 $to-be $user-bob"},
    {"user-1*", "*3 :2 $user-1 $user-12"},
    {"user-a*", "*2 :1 $user-a"},
    {"*ser-1", "*2 :1 $user-1"},
    {"use-*", "*1 :0"},
    {"user-\\_bob", "*2 :1 $user-bob"},
    {"user\\_-user-1*", "*3 :2 $user-a $user-bob"},
    {"user,-bob,-(12)", "*3 :2 $user-1 $user-a"},
    {"user-@t:(1*)", "*3 :2 $user-a $user-bob"},
    {"2024-01-02", "*2 :1 $2024-01-02"},
    {"2024-02-*", "*2 :1 $2024-02-01"},
    {"550e8400-e29b-41d4", "*2 :1 $550e8400-e29b-41d4"},
    {"c++-dev", "*2 :1 $c++-dev"},
    {"2.5", "*2 :1 $2.5"},
    {"-7", "*2 :1 $\\-7"},
    {"@t:(-2.5)|-.5|-1e-3|-inf|-1*|*-1", "*1 :0"},
    {"\"ann-lee@x.org\"", "*2 :1 $ann-lee@x.org"},
    {"ann-lee@x.org", "-Unknown field"},
    {"user-(1)", "-Syntax error at offset 4: this `-` is ambiguous"},
    {"us*-bob", "-Syntax error"},
    {"*-bob", "-Syntax error"},
    {"user-$p", "-Syntax error"},
    {"$p-bob", "-Syntax error"},
    {"%user-1%", "-Syntax error"},
    {"@t:(user\\_-\\_1)", "-Syntax error at offset 9: this `-` is ambiguous"},
    {"@t:(user(1)-bob)", "-Syntax error at offset 11: this `-` is ambiguous"},
    {"(user-a|user-bob)-bob", "*2 :1 $user-a"},
    {"(user-a|user-bob)\\_-\\_bob", "*2 :1 $user-a"},
    {"users'-bob", "-Syntax error"},
    {"\"user\\_-\\_1\"", "*2 :1 $user-1"},
    {"user\\_-\\_(bob|1*)", "*2 :1 $user-a"},
};

START_TEST(hyphen_inside_a_word_never_negates)
{
    static const char *const texts[] = {
        "user-1",  "user-12", "user-a", "user-bob", "to-be", "2024-01-02",   "2024-02-01", "550e8400-e29b-41d4",
        "c++-dev", "c",       "2.5",    "5.2",      "\\-7",  "ann-lee@x.org"};
    const char *wanted = compounds[_i].reply;
    struct probe probe;
    char line[200];

    probe_init(&probe);
    probe_script(&probe, "FT.CREATE i SCHEMA t TEXT");
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        probe_execute(&probe, (struct iovec[]){arg_of("HSET"), arg_of(texts[i]), arg_of("t"), arg_of(texts[i])}, 4);
    }
    for (int dialect = 1; dialect <= 2; dialect++) {
        (void)snprintf(line, sizeof line, "FT.SEARCH i %s NOCONTENT SORTBY t PARAMS 2 p user DIALECT %d",
                       compounds[_i].query, dialect);
        const char *reply = probe_script(&probe, line);
        ck_assert_msg(strncmp(reply, wanted, strlen(wanted) + (wanted[0] != '-')) == 0, "%s: got <%s>", line, reply);
    }
    probe_fini(&probe);
}
END_TEST

START_TEST(huge_queries_are_refused)
{
    static char query[40001];
    memset(query, '(', sizeof query - 1);
    expect_query(query, "2", "-Syntax error at offset 257: the query is nested too deeply");
    for (size_t i = 0; i < sizeof query - 1; i++) {
        query[i] = "x "[i % 2];
    }
    expect_query(query, "2", "-ERR the query has too many terms");
}
END_TEST

static const struct probe_row rows[] = {
    {SHOP "; FT.CREATE i SCHEMA a TAG", "-Index already exists"},
    {"FT.SEARCH i *", "-Unknown index name: i: no such index"},
    {"FT.INFO i", "-Unknown index name"},
    {"FT.DROPINDEX i", "-Unknown index name"},
    {"FT.CREATE i SCHEMA a TAG a TEXT", "-Duplicate field in schema - a"},
    {"FT.CREATE i FILTER x SCHEMA a TAG", "-ERR unknown or unsupported argument `FILTER`"},
    {"FT.CREATE i PREFIX 9 SCHEMA a TAG", "-ERR expected 9 arguments for `PREFIX`"},
    {"FT.CREATE i ON JSON SCHEMA $[ TAG", "-ERR invalid JSONPath `$[`"},
    {"FT.CREATE i SCHEMA a VECTOR FLAT 2 TYPE INT8",
     "-ERR `INT8` is not supported after `TYPE`: use FLOAT32, FLOAT64, FLOAT16, BFLOAT16"},
    {PEOPLE "FT.SEARCH j * RETURN 3 n $.t $.none DIALECT 3", "*3 :1 $k %2 $n $[1,5] $$.t $[[\"one two\",\"three\"]]"},
    {"FT.CREATE j ON JSON SCHEMA $.a TAG; JSON.SET k $ {}; FT.SEARCH j * DIALECT 3", "*3 :1 $k %1 $$ $[{}]"},
    {PEOPLE "FT.AGGREGATE j * DIALECT 3", "-ERR FT.AGGREGATE does not support dialect 3 for JSON: pass DIALECT 2"},
    {SHOP "; FT.SEARCH i -red\\_leather RETURN 1 u DIALECT 3", "*3 :1 $p2 %1 $u $runs"},
    {"FT.CREATE i SCHEMA a VECTOR FLAT 2 DIM 4097; FT._LIST", "~0"},
    {"SELECT 1; FT.CREATE i SCHEMA a TAG", "-Cannot create index on db != 0"},
    {PEOPLE SHOP "; lockstep.script flush; lockstep.script forget; FT._LIST", "~2 $i $j"},
    {SHOP "; FT.INFO i; HSET p2 z 7; FT.ALIASADD a i; FT.ALTER a SCHEMA ADD z NUMERIC; FT.SEARCH a @z:[7]shoe RETURN 0",
     "*2 :1 $p2"},
    {SHOP "; FT.ALTER i SCHEMA ADD n TAG", "-Duplicate field in schema - n"},
    {SHOP "; FT.ALTER i SCHEMA ADD n TAG; FT.SEARCH i * LIMIT 0 0", "*1 :3"},
    {SHOP "; FT.ALTER i SCHEMA ADD INDEXMISSING z TAG",
     "-ERR expected a field after SCHEMA ADD, but `INDEXMISSING` is an option"},
    {SHOP "; FT.ALTER i SKIPINITIALSCAN SCHEMA ADD z TAG", "-ERR unknown or unsupported argument `SKIPINITIALSCAN`"},
    {PEOPLE SHOP "; FT.ALIASADD a i; FT.ALIASADD a j", "-Alias already exists"},
    {PEOPLE SHOP "; FT.ALIASADD a i; FT.ALIASUPDATE a j; FT.SEARCH a * RETURN 0", "*2 :1 $k"},
    {PEOPLE SHOP "; FT.ALIASUPDATE i j", "-Alias conflicts with the name of an index"},
    {SHOP "; FT.ALIASADD a i; FT.ALIASADD b a", "-Unknown index name (or name is an alias itself)"},
    {SHOP "; FT.ALIASADD a i; FT.CREATE a SCHEMA t TAG", "-Index already exists"},
    {SHOP "; FT.ALIASADD a i; FT.ALIASADD b i; FT.ALIASDEL a; FT.DROPINDEX b; FT._LIST", "~0"},
    {SHOP "; FT.ALIASADD a i; FT.ALIASDEL a; FT.ALIASDEL a", "-Alias does not exist"},
    {SHOP "; lockstep.alterindex outdated FT.ALIASADD a i", ":0"},
    {SHOP "; FLUSHDB; FT._LIST", "~0"},
    {"FT.CREATE i SCHEMA a TAG; FLUSHALL; FT._LIST", "~0"},
    {SHOP "; FT.INFO i; MOVE p1 1; SELECT 1; HSET p9 n 1; FLUSHDB; SELECT 0; FT.SEARCH i * RETURN 0", "*3 :2 $p2 $p3"},
    {SHOP "; SWAPDB 1 0", "-ERR database 0 has indexes, so it can't be swapped: drop them first"},
    {SHOP "; FT.DROPINDEX i; DBSIZE", ":5"},
    {SHOP "; HSET p1 n x; FT.DROPINDEX i DD; lockstep.types p1 p2 p4 other", "*4 +none +none +string +hash"},
    {SHOP "; FT.SEARCH i * LIMIT 2 5", "*3 :3 $p3 %3 $t $users\\.7 $c $ $v $CCCC"},
    {SHOP "; FT.SEARCH i * LIMIT 0 0", "*1 :3"},
    {SHOP "; FT.SEARCH i * LIMIT 1 2147483647 NOCONTENT", "*3 :3 $p2 $p3"},
    {SHOP "; FT.SEARCH i * LIMIT 200000 1", "*1 :3"},
    {SHOP "; FT.SEARCH i * FILTER n -inf 10 FILTER n (0 +inf NOCONTENT", "*2 :1 $p1"},
    {SHOP "; FT.SEARCH i shoe GEOFILTER g 13 52 99 km NOCONTENT SCORER BM25", "*2 :1 $p1"},
    {SHOP "; FT.SEARCH i * FILTER c 1 2", "-Unknown field `c`: this filter takes a NUMERIC field"},
    {SHOP "; FT.SEARCH i @c:{$a}|$b PARAMS 4 a a\\-b\\@c.d b users\\.7 NOCONTENT DIALECT 2", "*3 :2 $p3 $p2"},
    {SHOP "; HSET p1 c c:\\dir; FT.SEARCH i @c:{$a} PARAMS 2 a c:\\dir NOCONTENT", "*2 :1 $p1"},
    {PEOPLE "JSON.SET k $ {\"t\":\"x\"}; FT.SEARCH j * SORTBY t", "*3 :1 $k %2 $t $x $$ ${\"t\":\"x\"}"},
    {SHOP "; FT.SEARCH i * SORTBY n RETURN 3 n AS m", "*7 :3 $p2 %1 $m $-0 $p1 %1 $m $10 $p3 %0"},
    {SHOP "; FT.SEARCH i red RETURN 3 n u n", "*3 :1 $p1 %2 $n $10 $u $red"},
    {SHOP "; FT.SEARCH i * SORTBY zz", "-Property `zz` not loaded nor in schema"},
    {SHOP "; FT.SEARCH i shoe VERBATIM NOCONTENT", "*2 :1 $p2"},
    {SHOP "; FT.SEARCH i red INFIELDS 1 t", "*1 :0"},
    {SHOP "; FT.SEARCH i red HIGHLIGHT", "-ERR unknown or unsupported argument `HIGHLIGHT`"},
    {SHOP "; FT.SEARCH i *=>[KNN\\_1\\_@v\\_$v] PARAMS 2 v BBBB RETURN 1 __v_score", "*3 :1 $p2 %1 $__v_score $0"},
    {"FT.CREATE i STOPWORDS 1 X LANGUAGE german SCHEMA t TEXT; HSET k t the\\_Häuser; FT.SEARCH i x,the,haus RETURN 0",
     "*2 :1 $k"},
    {PEOPLE "FT.SEARCH j @a:{x\\,y}@a:{true}@n:[0,9] RETURN 5 n t $.a[0] $.a[2] o",
     "*3 :1 $k %4 $n $1 $t $[\"one two\",\"three\"] $$.a[0] $x,y $$.a[2] $1"},
    {PEOPLE "FT.SEARCH j @n:[2,4]|\"two\\_three\"", "*1 :0"},
    {PEOPLE "FT.SEARCH j *=>[KNN\\_5\\_@v\\_$v\\_AS\\_d] PARAMS 2 v AAAAAAAA RETURN 1 d", "*3 :1 $k %1 $d $1"},
    {PEOPLE "FT.INFO j; JSON.NUMINCRBY k $.o[0].n 2; FT.SEARCH j @n:[2,4]three NOCONTENT", "*2 :1 $k"},
    {PEOPLE "JSON.SET k $.a 7; JSON.SET l $ {}; FT.SEARCH j *", "*3 :1 $l %1 $$ ${}"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(large_limit_fails_only_with_too_many_matches)
{
    struct probe probe;
    char line[64];

    probe_init(&probe);
    for (int i = 0; i <= 100000; i++) {
        (void)snprintf(line, sizeof line, "HSET %06d n %d", i, i);
        probe_script(&probe, line);
    }
    probe_script(&probe, "lockstep.settings always search-budget number 1000000; FT.CREATE i SCHEMA n NUMERIC");
    ck_assert_str_eq(probe_script(&probe, "FT.SEARCH i @n>0 NOCONTENT LIMIT 99999 9"), "*2 :100000 $100000");
    ck_assert_ptr_nonnull(strstr(probe_script(&probe, "FT.SEARCH i * NOCONTENT LIMIT 99999 9"), "-ERR offset + LIMIT"));
    probe_fini(&probe);
}
END_TEST

START_TEST(copied_alias_needs_its_level_and_keeps_the_postings)
{
    static const char stored[] = "\0\2\1a\1i\6SCHEMA\1t\3TAG";
    const struct iovec copy[] = {arg_of("lockstep.index"), arg_of("copy"), arg_span(stored, sizeof stored - 1)};
    struct probe probe;

    probe_init(&probe);
    probe.level = LEVEL_DOCUMENTS;
    probe_script(&probe, "FT.CREATE i SCHEMA t TAG; HSET k t x; FT.SEARCH i *");
    ck_assert_str_eq(probe_execute(&probe, copy, 3), "-ERR syntax error");
    probe.level = STORE_LEVEL_MAX;
    ck_assert_str_eq(probe_execute(&probe, copy, 3), "+OK");
    ck_assert_uint_eq(search_catalog_find(probe.store, arg_of("a"))->content.n_documents, 1);
    const uint64_t revision = store_revision(probe.store);
    probe_execute(&probe, copy, 3);
    ck_assert_uint_eq(store_revision(probe.store), revision);
    probe_fini(&probe);
}
END_TEST

START_TEST(score_is_bm25)
{
    struct probe probe;
    probe_init(&probe);
    const char *reply = probe_script(
        &probe,
        "FT.CREATE i SCHEMA t TEXT; HSET a t x,x,y; HSET b t y; HSET c t y,z; FT.SEARCH i x WITHSCORES NOCONTENT");
    /* ln(1 + 2.5 / 1.5) * 2 * 2.2 / (2 + 1.2 * (0.25 + 0.75 * 3 / 2)) */
    ck_assert_double_eq_tol(strtod(strchr(reply, ',') + 1, NULL), 0.9808292530117262 * 4.4 / 3.65, 1e-14);
    probe_fini(&probe);
}
END_TEST

/* The title has the weight 5, so the lengths are 12, 6 and 3. Two documents have x, in whichever fields. */
#define WEIGHTED                                                                                                       \
    "FT.CREATE i SCORE 0.5 SCHEMA t TEXT WEIGHT 5 d TEXT; HSET a t x,y d x,z; HSET b t y d x; HSET c t x; "            \
    "HDEL c t; HSET c d u,v,w; HSET e t x d x; DEL e; FT.SEARCH i "
#define BM25_OF_A (0.5 * 0.4700036292457356 * 6 * 2.2 / (6 + 1.2 * (0.25 + 0.75 * 12 / 7)))
#define BM25_OF_B (0.5 * 0.4700036292457356 * 2.2 / (1 + 1.2 * (0.25 + 0.75 * 6 / 7)))

static const struct {
    const char *query;
    double score; /* of the first row */
} scores[] = {
    {"x", BM25_OF_A},
    {"@d:x", BM25_OF_B},
    {"x SCORER BM25STD.NORM", 1},
    {"x SCORER BM25STD.NORM LIMIT 1 1", BM25_OF_B / BM25_OF_A},
    {"x SCORER BM25STD.TANH", 0.0985595367},
    {"x SCORER BM25STD.TANH BM25STD_TANH_FACTOR 1", 0.3761110617},
    {"x SCORER BM25", 0.5 * 6 / (6 + 1.2 * (0.5 + 0.5 * 7))},
    {"x SCORER TFIDF", 0.5 * 6 / 6},
    {"z SCORER TFIDF", 0.5 * 2 / 6},
    {"z SCORER TFIDF.DOCNORM", 0.5 * 2 / 12},
    {"u|w SCORER TFIDF", 0.5 * (2 + 2) / 2}, /* two words apart */
    {"u|z|v|w SCORER TFIDF", 0.5 * (2 + 2 + 2) / 1.4142135623730951},
    {"x|y SCORER DISMAX", 6},
    {"x,y SCORER DISMAX", 11},
    {"* SCORER DOCSCORE", 0.5},
    {"x SCORER DOCSCORE", 0.5},
};

START_TEST(scorer_follows_its_formula)
{
    struct probe probe;
    char script[512];
    probe_init(&probe);
    (void)snprintf(script, sizeof script, WEIGHTED "%s WITHSCORES NOCONTENT", scores[_i].query);
    const char *reply = probe_script(&probe, script);
    ck_assert_msg(strchr(reply, ',') != NULL, "%s", reply);
    ck_assert_double_eq_tol(strtod(strchr(reply, ',') + 1, NULL), scores[_i].score, 1e-7);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search");
    TCase *tcase = tcase_create("search");
    tcase_add_loop_test(tcase, query_has_its_matches, 0, (int)(sizeof queries / sizeof *queries));
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof *rows));
    tcase_add_loop_test(tcase, hyphen_inside_a_word_never_negates, 0, sizeof compounds / sizeof *compounds);
    tcase_add_test(tcase, huge_queries_are_refused);
    tcase_add_test(tcase, large_limit_fails_only_with_too_many_matches);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, copied_alias_needs_its_level_and_keeps_the_postings);
    tcase_add_test(tcase, score_is_bm25);
    tcase_add_loop_test(tcase, scorer_follows_its_formula, 0, sizeof scores / sizeof *scores);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
