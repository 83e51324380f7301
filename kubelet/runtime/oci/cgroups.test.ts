import t from 'tap'
import { cgroupStats } from './cgroup-stats.ts'
import { settingsV1, settingsV2 } from './cgroups.ts'

const texts = (settings: ReturnType<typeof settingsV1>) =>
  Object.fromEntries(settings.map(({ name, value }) => [name, value]))

t.test('weights and limits use the file formats of cgroup v1 and v2', async (t) => {
  const resources = { cpuShares: 1024, cpuPeriodUs: 100_000, cpuQuotaUs: 50_000, memoryLimitBytes: 4096 }
  t.same(texts(settingsV1(resources)), {
    'cpu.shares': '1024',
    'cpu.cfs_period_us': '100000',
    'cpu.cfs_quota_us': '50000',
    'memory.limit_in_bytes': '4096',
    'pids.max': 'max',
  })
  t.same(texts(settingsV2(resources)), {
    'cpu.weight': '39',
    'cpu.max': '50000 100000',
    'memory.max': '4096',
    'pids.max': 'max',
  })
  t.match(texts(settingsV2({ cpuShares: 2, cpuPeriodUs: 100_000 })), {
    'cpu.weight': '1',
    'cpu.max': 'max 100000',
    'memory.max': 'max',
  })
})

t.test('cgroup v1 and v2 accounting files yield the same statistics', async (t) => {
  const v1: Readonly<Record<string, string>> = {
    'memory.usage_in_bytes': '1000\n',
    'memory.stat': 'rss 1\ntotal_cache 400\ntotal_rss_huge 2\ntotal_rss 600\ntotal_inactive_file 300\n',
    'cpuacct.usage': '5000\n',
    'cpu.stat': 'nr_periods 9\nnr_throttled 4\nthrottled_time 2000\n',
    'blkio.throttle.io_service_bytes': '8:0 Read 10\n8:0 Write 20\n8:0 Total 30\nTotal 30\n',
    'blkio.throttle.io_serviced': '8:0 Read 1\n8:0 Write 2\n8:0 Total 3\nTotal 3\n',
  }
  const v2: Readonly<Record<string, string>> = {
    'memory.current': '1000\n',
    'memory.stat': 'anon 600\ninactive_file 300\nfile 400\n',
    'cpu.stat': 'usage_usec 5\nnr_periods 9\nnr_throttled 4\nthrottled_usec 2\n',
    'io.stat': '8:0 rbytes=10 wbytes=20 rios=1 wios=2 dbytes=0 dios=0\n',
  }
  const stats = cgroupStats(2, (_, name) => v2[name])
  t.strictSame(
    { ...cgroupStats(1, (_, name) => v1[name]), pressure: {} },
    stats,
    'only v2 has pressure files',
  )
  t.has(stats, { workingSetBytes: 700, rssBytes: 600, cacheBytes: 400, cpuNanoseconds: 5000 })
  t.same(stats?.blockDevices, [{ device: '8:0', reads: 1, writes: 2, readBytes: 10, writeBytes: 20 }])
})
