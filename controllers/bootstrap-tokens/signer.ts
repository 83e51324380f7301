/**
 * The bootstrap signer. It signs the kubeconfig in the ConfigMap `kube-public/cluster-info` with each
 * bootstrap token, so that a joining node can verify the API address and CA with only its token. Source:
 * Kubernetes pkg/controller/bootstrap/bootstrapsigner.go; RFC 7515 appendix F (detached content).
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { ConfigMap } from '../../lib/api/persisted.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { type SigningToken, signingToken, tokenScope } from './token.ts'

const clusterInfoScope = { namespace: 'kube-public', fieldSelector: 'metadata.name=cluster-info' }
const signaturePrefix = 'jws-kubeconfig-'

/** Returns the data with exactly one signature per token, or the same object if nothing changes. */
export function signedData(
  data: ConfigMap['data'],
  tokens: readonly SigningToken[],
  crypto: Pick<Crypto, 'sign'>,
): ConfigMap['data'] {
  const content = data?.kubeconfig
  if (content === undefined) return data
  const plain = Object.entries(data ?? {}).filter(([key]) => !key.startsWith(signaturePrefix))
  const signatures = tokens.map((token) => [
    `${signaturePrefix}${token.id}`,
    detachedJws(content, token, crypto),
  ])
  const next = Object.fromEntries([...plain, ...signatures])
  return deepEqual(next, data) ? data : next
}

/** `header..signature`, without the payload. */
function detachedJws(content: string, { id, secret }: SigningToken, crypto: Pick<Crypto, 'sign'>): string {
  const encode = (bytes: Uint8Array | string) => Buffer.from(bytes).toString('base64url')
  const header = encode(JSON.stringify({ alg: 'HS256', kid: id }))
  const by = { method: 'HS256', privateKey: btoa(secret) } as const
  const signature = crypto.sign(by, new TextEncoder().encode(`${header}.${encode(content)}`))
  return `${header}..${encode(signature)}`
}

export const bootstrapSignerController: ControllerDefinition = {
  name: 'bootstrap-signer-controller',
  start: (setup) => {
    setup.watch(secrets, tokenScope)
    setup.reconcileEach(configMaps, { name: 'bootstrap-signer', scope: clusterInfoScope, reconcile })
  },
}

async function reconcile(context: ReconcileContext, map: ConfigMap): Promise<void> {
  const tokens = context
    .read(secrets, tokenScope)
    .list()
    .map((secret) => signingToken(secret, context.nowMs()))
    .filter(isDefined)
  const data = signedData(map.data, tokens, context.platform.crypto)
  if (data !== map.data) await context.publish(configMaps, { ...map, data })
}
