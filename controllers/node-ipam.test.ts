import t from 'tap'
import { freeRanges, poolsOf } from './node-ipam.ts'

t.test('the first free range within the cluster CIDR is allocated', async (t) => {
  const free = (clusterCidr: string, ...taken: string[]) => freeRanges(poolsOf({ clusterCidr }), taken)
  t.same(free('10.244.0.0/16'), ['10.244.0.0/24'])
  t.same(free('10.244.0.0/16', '10.244.2.0/24', '10.244.0.0/24', '10.1.0.0/24'), ['10.244.1.0/24'])
  t.same(free('10.244.0.0/16', '10.244.0.0/23', '10.244.2.64/26'), ['10.244.3.0/24'])
  t.same(free('10.244.6.0/23', '10.244.6.0/24'), ['10.244.7.0/24'])
  t.equal(free('10.244.6.0/23', '10.244.6.0/24', '10.244.7.0/24'), undefined)
})

t.test('a node gets a range of each family, with the configured mask size', async (t) => {
  const pools = poolsOf({
    clusterCidr: '10.244.0.0/16,fd00::/48',
    nodeCidrMaskSizes: { IPv4: 26, IPv6: undefined },
  })
  t.same(freeRanges(pools, ['10.244.0.0/26', 'fd00::/64']), ['10.244.0.64/26', 'fd00:0:0:1::/64'])
})

t.test('an invalid mask size is rejected with the valid range', async (t) => {
  for (const clusterCidr of ['fd00::/65', '10.244.0.0/25'])
    t.throws(() => poolsOf({ clusterCidr }), /cannot be divided/)
  for (const clusterCidr of ['10.300.0.0/16', '10.1.0.0/16,10.2.0.0/16'])
    t.throws(() => poolsOf({ clusterCidr }), /one range per IP family/)
})
