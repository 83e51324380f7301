/** What a real apiserver concludes from the end of a leader's watch. The simulation has no HTTP/2. */
import t from 'tap'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import { fencedPath, termRecordOf, withTermRecord } from '../../lib/api/coordination/leader-term.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { E2eCluster, testTimeoutMs as timeoutMs } from './cluster.ts'

const cluster = new E2eCluster('leader-presence', undefined)
const leases = '/apis/coordination.k8s.io/v1/namespaces/default/leases'

t.setTimeout(timeoutMs)
t.teardown(() => cluster.purge())

void t.test('a closed connection marks the Lease, and a cancelled watch does not', async (t) => {
  await cluster.create('--nodes', '0', '--runtime', 'fake')
  const { platform, endpoint } = cluster
  const tls = clusterIdentity(platform.files, cluster.dir, 'admin')
  const connect = () => platform.network.httpClient({ tls, connectTimeoutMs: timeoutMs, prefersHttp2: true })
  const leader = connect()
  const standby = connect()
  t.teardown(() => standby.close())

  async function lead(name: string) {
    const spec = { holderIdentity: 'c1', renewTime: '2026-01-01T00:00:00.000000Z' }
    const lease = withTermRecord(
      { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: { name }, spec },
      { id: 'term', renewsWithinMs: 2000 },
    )
    const created = await fetchText(platform, leader, {
      method: 'POST',
      url: endpoint + leases,
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(lease),
      timeoutMs,
    })
    t.equal(created.status, 201, created.text)
    const term = { namespace: 'default', leaseName: name, id: 'term' }
    const path = fencedPath(term, `${leases}?watch=1&fieldSelector=metadata.name=${name}`)
    const { status, body } = await leader.request({ method: 'GET', url: endpoint + path })
    t.equal(status, 200)
    return body
  }

  async function isMarked(name: string) {
    const url = `${endpoint}${leases}/${name}`
    const { text } = await fetchText(platform, standby, { method: 'GET', url, timeoutMs })
    return termRecordOf(JSON.parse(text))?.isDisconnected
  }

  // Both watches use one connection, so the apiserver sees the cancellation first.
  const cancelled = await lead('cancelled')
  cancelled.cancel()
  await lead('closed')
  leader.close()
  await cluster.waitFor('the mark', timeoutMs, async () => (await isMarked('closed')) === true)
  t.equal(await isMarked('cancelled'), false)
})
