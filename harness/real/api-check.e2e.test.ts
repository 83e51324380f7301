/** `skedia check --target api` against real processes. */
import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { skip } from '../../lib/platform/testing/skip.ts'
import { prefixEnd } from '../../store/client/index.ts'
import { E2eCluster, parseJsonOutput, testTimeoutMs } from '../../test/e2e/cluster.ts'
import { hasKubectl } from '../../test/e2e/user.ts'
import { steps } from '../history/history.ts'

const cluster = new E2eCluster('api-check', 24_300)

t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())

interface Result {
  readonly operations: { readonly ok: number }
  readonly faults: readonly {
    readonly fault: { readonly kind: string }
    readonly targets: readonly string[]
  }[]
}

void t.test(
  'the API holds while each kind of process is killed and paused',
  { timeout: testTimeoutMs },
  async (t) => {
    await cluster.create('--members', '1', '--nodes', '1', '--runtime', 'fake')
    const { code, stdout, stderr } = await cluster.skedia(
      'check',
      '--target',
      'api',
      '--time',
      '6s',
      '--clients',
      '3',
      '--seed',
      '1',
      '--json',
      '--runs',
      `${cluster.dir}/runs`,
    )
    t.equal(code, 0, `${stdout}${stderr}`)
    const { operations, faults } = parseJsonOutput<Result>(stdout)
    t.ok(operations.ok > 20, `${operations.ok} requests were answered`)
    const saved = `${cluster.dir}/runs/latest`
    const replay = () => cluster.run(process.execPath, ['bin/skedia.js', 'replay', saved])
    t.match(await replay(), { code: 0, stdout: /the recorded history was checked again/ })
    t.match(
      readFileSync(`${saved}/history.edn`, 'utf8'),
      /:type :(ok|info), :process \d+, :f :txn, :value \[.*\[:w /,
    )
    // Which reads succeed depends on timing, so the forged one takes the place of any operation.
    const [first = '', ...rest] = readFileSync(`${saved}/operations.jsonl`, 'utf8').split('\n')
    const found = { key: 'forged/a', value: '9', createRevision: 0, modRevision: 9, version: 0 }
    const forged = {
      ...parseJsonOutput<object>(first),
      request: steps({ type: 'get', key: found.key }),
      outcome: { type: 'ok', revision: 0, succeeded: true, results: [[found]] },
    }
    writeFileSync(`${saved}/operations.jsonl`, [JSON.stringify(forged), ...rest].join('\n'))
    t.match(
      await replay(),
      { code: 1, stdout: /linearizable[^]*forged\/a/ },
      'a read of a version that never existed is found',
    )
    const hits = faults.slice(0, 6).map(({ fault, targets }) => `${fault.kind} ${targets[0]?.[0]}`)
    t.same(hits, ['kill a', 'kill c', 'kill s', 'pause a', 'pause c', 'pause s'])
    if (!hasKubectl()) return skip(t, 'needs kubectl')
    await cluster.waitFor('the namespaces of the check to be deleted', 120_000, async () => {
      const { stdout: listed } = await cluster.run('kubectl', ['get', 'namespaces', '-o', 'name'])
      return listed.includes('default') && !listed.includes('skedia-check-')
    })
  },
)

void t.test('a check of ten minutes ends soon after a violation', { timeout: testTimeoutMs }, async (t) => {
  const store = cluster.openStore()
  t.teardown(() => store.close())
  const key = Buffer.from('/registry/serviceaccounts/skedia-check-')
  const { revision } = await store.range({ key })
  const checking = cluster.skedia(
    'check',
    '--target=api',
    '--time=10m',
    '--clients=3',
    `--runs=${cluster.dir}/runs`,
  )
  const victim = await cluster.waitFor('an object of the check', 60_000, async () => {
    const { kvs } = await store.range({ key, rangeEnd: prefixEnd(key) })
    return kvs.find(({ createRevision }) => createRevision > revision)
  })
  const value = Buffer.from(Buffer.from(victim.value).toString().replace('"uid":"', '"uid":"0'))
  await store.txn({ compare: [], success: [{ type: 'put', key: victim.key, value }], failure: [] })
  t.match(await checking, { code: 1, stdout: /changed its uid/ })
})
