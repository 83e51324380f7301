import t from 'tap'
import { warningsOf } from '../../lib/platform/testing/warnings.ts'
import { configMap } from './cluster.conformance.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'

t.test('mistakes that weaken a test give one warning each, and do not throw', async (t) => {
  const warnings = await warningsOf(async () => {
    await using cluster = await startCluster({ isolation: 'sim', nodes: 0 })
    const { client, faults } = await cluster.connect(JSON.parse('{ "account": "a" }'))
    const maps = client.resource(resources.configMaps, 'default')
    await maps.list(JSON.parse('{ "labels": "a=b" }'))
    await maps.list(JSON.parse('{ "labels": "a=b" }'))
    await cluster.leader(JSON.parse('{ "timeout": 5 }'))
    faults.conflict({ resource: 'secrets' })
    faults.loseResponse({ resource: 'configmaps' })
    await t.rejects(maps.create(configMap('a')))
    await cluster.faults.kill('m2')
    await cluster.faults.kill('m2')
    await cluster.faults.start('a1')
  })
  t.same(
    warnings.map((text) => text.split(';')[0]),
    [
      'a connection ignores the unknown option "account"',
      'list ignores the unknown option "labels"',
      'leader ignores the unknown option "timeout"',
      'faults.kill changed nothing, because the state of m2 was "down"',
      'faults.start changed nothing, because the state of a1 was "running"',
      'conflict({"resource":"secrets"}) hit no request',
    ],
  )
})
