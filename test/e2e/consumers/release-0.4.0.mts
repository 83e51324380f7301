// Usage: NAME, of a running cluster.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { type ClusterSnapshot, type KubernetesVersion, type Resource, resources, type SnapshotSource, startCluster } from 'skedia'
import { skedia } from './command.mjs'

const kubernetesVersion: KubernetesVersion = '1.34'
const options = { isolation: 'sim', members: 1, nodes: 0, kubernetesVersion, featureGates: { MutatingAdmissionPolicy: true } } as const
const cluster = await startCluster(options)
interface Settings { apiVersion?: string, kind?: string, metadata?: { name?: string }, data: { size: string } }
const settings: Resource<Settings> = { group: '', version: 'v1', kind: 'ConfigMap', resource: 'configmaps', namespaced: true }
const client = cluster.client.resource(settings, 'default')
await client.create({ metadata: { name: 'kept' }, data: { size: '9' } })
for await (const { type, object } of client.watch()) if (type === 'ADDED' && object.data.size === '9') break

const clean: ClusterSnapshot = await cluster.snapshot()
await client.delete('kept')
await cluster.reset(clean)
assert.equal((await client.get('kept')).data.size, '9')
await clean.save('frozen-snapshot.tar')
await cluster.close()

const from: SnapshotSource = 'frozen-snapshot.tar'
const copy = await startCluster({ ...options, from })
assert.deepEqual((await copy.client.resource(resources.configMaps, 'default').get('kept')).data, { size: '9' })
await copy.close()

const name = ['--name', process.argv[2] ?? '']
skedia(0, 'backup', 'frozen-backup.tar', ...name)
skedia(0, 'reset', 'frozen-backup.tar', ...name)
assert.deepEqual(JSON.parse(skedia(0, 'image', 'prune', '--json', ...name)), { v: 1, images: [] })
writeFileSync('frozen.yaml', 'extraArgs: {apiserver: {secure-port: 1}}')
skedia(64, 'up', '--config', 'frozen.yaml', ...name)
