/**
 * Parses bootstrap tokens (`abcdef.0123456789abcdef`): Secrets in kube-system that let a node join. Pure.
 * Source: Kubernetes staging/src/k8s.io/cluster-bootstrap.
 */
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { Secret } from '../../lib/api/persisted.ts'
import type { InformerScope } from '../../lib/client/index.ts'

const tokenType = 'bootstrap.kubernetes.io/token'
const namePrefix = 'bootstrap-token-'
export const tokenNamespace = 'kube-system'

export const tokenScope: InformerScope = { namespace: tokenNamespace, fieldSelector: `type=${tokenType}` }

/** Decodes a value of the Secret. Returns '' if it is missing. */
function textAt({ data }: Secret, key: string): string {
  return Buffer.from(data?.[key] ?? '', 'base64').toString('utf8')
}

/** The expiration time, if any. An unparsable one counts as expired. */
export function tokenExpirationMs(secret: Secret): number | undefined {
  const text = textAt(secret, 'expiration')
  return text === '' ? undefined : (parseApiTime(text) ?? 0)
}

export interface SigningToken {
  readonly id: string
  readonly secret: string
}

/** Returns the token's id and secret if it is valid for signing cluster-info. */
export function signingToken(secret: Secret, nowMs: number): SigningToken | undefined {
  const id = textAt(secret, 'token-id')
  const tokenSecret = textAt(secret, 'token-secret')
  const isValid =
    secret.type === tokenType &&
    secret.metadata.name === `${namePrefix}${id}` &&
    /^[a-z0-9]{6}$/.test(id) &&
    /^[a-z0-9]{16}$/.test(tokenSecret) &&
    textAt(secret, 'usage-bootstrap-signing') === 'true' &&
    (tokenExpirationMs(secret) ?? Number.POSITIVE_INFINITY) > nowMs
  return isValid ? { id, secret: tokenSecret } : undefined
}
