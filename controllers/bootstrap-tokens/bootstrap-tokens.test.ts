import { createHmac } from 'node:crypto'
import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { Secret, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { createNodeCrypto } from '../../lib/platform/node/crypto.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { epochMs } from '../testing/objects.ts'
import { signedData } from './signer.ts'
import { signingToken } from './token.ts'

function tokenOf(id: string, more: Readonly<Record<string, string>> = {}): Secret {
  const data = {
    'token-id': id,
    'token-secret': '0123456789abcdef',
    'usage-bootstrap-signing': 'true',
    ...more,
  }
  return persisted<Unsaved<Secret>>({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: persistedMeta({ name: `bootstrap-token-${id}`, namespace: 'kube-system' }),
    type: 'bootstrap.kubernetes.io/token',
    data: Object.fromEntries(Object.entries(data).map(([key, text]) => [key, btoa(text)])),
  })
}

t.test('the signature is a JWS with a detached payload', (t) => {
  const token = { id: 'abcdef', secret: '0123456789abcdef' }
  const data = signedData({ kubeconfig: 'text', 'jws-kubeconfig-gone00': 'x' }, [token], createNodeCrypto())
  t.same(Object.keys(data ?? {}), ['kubeconfig', 'jws-kubeconfig-abcdef'])
  const [header = '', content, signature] = (data?.['jws-kubeconfig-abcdef'] ?? '').split('.')
  t.same(JSON.parse(Buffer.from(header, 'base64url').toString()), { alg: 'HS256', kid: 'abcdef' })
  t.equal(content, '')
  const signed = `${header}.${Buffer.from('text').toString('base64url')}`
  t.equal(signature, createHmac('sha256', token.secret).update(signed).digest('base64url'))
  t.equal(signedData(data, [token], createNodeCrypto()), data, 'nothing to write')
  t.end()
})

t.test('only valid, unexpired signing tokens are used', (t) => {
  t.match(signingToken(tokenOf('abcdef'), epochMs), { id: 'abcdef' })
  const refused: readonly Readonly<Record<string, string>>[] = [
    { 'usage-bootstrap-signing': 'false' },
    { 'token-secret': 'short' },
    { expiration: formatApiTime(epochMs) },
  ]
  for (const more of refused) t.equal(signingToken(tokenOf('abcdef', more), epochMs), undefined)
  t.end()
})

t.test('cluster-info tracks the tokens, and expired tokens are deleted', async (t) => {
  const names = ['bootstrap-signer-controller', 'token-cleaner-controller']
  const world = await ClusterWorld.start(1n, { controllers: names })
  const { api } = world
  const metadata = { name: 'cluster-info', namespace: 'kube-public' }
  api.set(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { kubeconfig: 'text' } })
  const wallMs = world.managers[0]?.process.platform.clock.wallMs() ?? 0
  api.set(secrets, tokenOf('abcdef', { expiration: formatApiTime(wallMs + 60_000) }))
  const keys = () => Object.keys(api.get(configMaps, 'kube-public', 'cluster-info')?.data ?? {})
  await world.until(() => keys().includes('jws-kubeconfig-abcdef'), 'the signature')
  await world.until(() => api.all(secrets).length === 0, 'the token to go', 70_000)
  await world.until(() => keys().length === 1, 'the signature to go')
  t.pass()
})
