<?php
// Checks that Symfony's two tag-aware adapters never serve an invalidated item from a cache that evicts.
//
// symfony.php HOST PORT: database 1 must have a reservation and a quota of the same size, and database 0 neither.

declare(strict_types=1);

require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;
use Symfony\Component\Cache\Adapter\TagAwareAdapter;
use Symfony\Component\Cache\Adapter\TagAwareAdapterInterface;

const PRODUCTS = 50;

function check(bool $holds, string $claim): void
{
    if (!$holds) {
        fwrite(STDERR, "not true: $claim\n");
        exit(1);
    }
}

function connect(int $database): Redis
{
    global $argv;

    return RedisAdapter::createConnection("redis://$argv[1]:$argv[2]/$database");
}

/** Stores the products, each with a tag of its own, and returns whether all were saved. */
function store(TagAwareAdapterInterface $cache): bool
{
    foreach (range(1, PRODUCTS) as $number) {
        $cache->saveDeferred($cache->getItem("product$number")->set('old')->tag("tag$number"));
    }

    return $cache->commit();
}

function served(TagAwareAdapterInterface $cache): int
{
    $items = $cache->getItems(array_map(fn ($number) => "product$number", range(1, PRODUCTS)));

    return count(array_filter(iterator_to_array($items), fn ($item) => $item->isHit()));
}

function invalidate(TagAwareAdapterInterface $cache): void
{
    check($cache->invalidateTags(array_map(fn ($number) => "tag$number", range(1, PRODUCTS))), 'tags are invalidated');
}

/** Overfills database 0. Its products are read meanwhile and their tags are not, so only the tags are evicted. */
function overfill(): void
{
    $redis = connect(0);
    $products = $redis->keys('*product*');
    foreach (range(1, 30) as $round) {
        $redis->mset(array_fill_keys(array_map(fn ($number) => "page$round:$number", range(1, 100)), 'x'));
        $redis->mget(['none', ...$products]);
    }
}

check(!@store(new RedisTagAwareAdapter(connect(0))), 'RedisTagAwareAdapter refuses a namespace that can be evicted');

// Each adapter stands for one request, because it remembers tags for a moment.
$tolerant = fn () => new TagAwareAdapter(new RedisAdapter(connect(0)));
$reserved = fn () => new RedisTagAwareAdapter(connect(1));
foreach ([$tolerant, $reserved] as $adapter) {
    check(store($adapter()) && served($adapter()) === PRODUCTS, 'stored items are served');
    invalidate($adapter());
    check(served($adapter()) === 0, 'invalidated items are gone');
    check(store($adapter()), 'items are stored again');
}

$counts = fn () => [count(connect(0)->keys('*product*')), count(connect(0)->keys('tag*'))];
[$products, $tags] = $counts();
overfill();
check($tags === PRODUCTS && $counts() === [$products, 0], 'only the tags were evicted');
check(served($tolerant()) === 0, 'TagAwareAdapter serves no item whose tag was evicted');
check(served($reserved()) === PRODUCTS, 'the reserved namespace has kept its items');
invalidate($reserved());
check(served($reserved()) === 0, 'the reserved namespace has kept its tag sets');
