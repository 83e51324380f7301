/**
 * Populates legacy Secrets of type `kubernetes.io/service-account-token` with a token, the CA and the
 * namespace, and deletes them with their ServiceAccount.
 * Source: Kubernetes pkg/controller/serviceaccount/tokens_controller.go, legacy claims.
 */
import { secrets } from '../lib/api/core/secret.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import type { Secret, ServiceAccount } from '../lib/api/persisted.ts'
import { keyOf } from '../lib/client/index.ts'
import { accountTokenMethodOf, keyIdOf, signJwt } from '../lib/platform/cryptography/jwt.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'

export const tokenSecretType = 'kubernetes.io/service-account-token'
export const tokenSecrets = { fieldSelector: `type=${tokenSecretType}` }
export const accountNameAnnotation = 'kubernetes.io/service-account.name'
export const accountUidAnnotation = 'kubernetes.io/service-account.uid'

export interface ObservedTokenSecret {
  readonly secret: Secret
  /** The Secret's ServiceAccount, or undefined if it does not exist. */
  readonly account: ServiceAccount | undefined
  readonly rootCa: string
  readonly sign: (claims: Readonly<Record<string, string>>) => string
}

export type TokenAction =
  | { readonly type: 'none' }
  | { readonly type: 'delete' }
  | { readonly type: 'update'; readonly secret: Secret }

/** Decides whether to populate or delete a token Secret. Pure except for signing. */
export function planTokenSecret({ secret, account, rootCa, sign }: ObservedTokenSecret): TokenAction {
  if (secret.type !== tokenSecretType || secret.metadata.deletionTimestamp !== undefined)
    return { type: 'none' }
  const uid = secret.metadata.annotations?.[accountUidAnnotation]
  if (!account || (uid !== undefined && uid !== account.metadata.uid)) return { type: 'delete' }
  const { name, namespace } = secret.metadata
  const accountUid = account.metadata.uid
  const data: Record<string, string> = { ...secret.data }
  const isComplete = data.token && data['ca.crt'] === toBase64(rootCa) && data.namespace && uid !== undefined
  if (isComplete) return { type: 'none' }
  const accountName = account.metadata.name
  data.token ||= toBase64(
    sign({
      iss: 'kubernetes/serviceaccount',
      'kubernetes.io/serviceaccount/namespace': namespace,
      'kubernetes.io/serviceaccount/secret.name': name,
      'kubernetes.io/serviceaccount/service-account.name': accountName,
      'kubernetes.io/serviceaccount/service-account.uid': accountUid,
      sub: `system:serviceaccount:${namespace}:${accountName}`,
    }),
  )
  data['ca.crt'] = toBase64(rootCa)
  data.namespace = toBase64(namespace)
  const annotations = { ...secret.metadata.annotations, [accountUidAnnotation]: accountUid }
  return { type: 'update', secret: { ...secret, metadata: { ...secret.metadata, annotations }, data } }
}

function toBase64(text: string): string {
  return Buffer.from(text).toString('base64')
}

/** Does nothing without a private key. */
export const serviceAccountTokenController: ControllerDefinition = {
  name: 'serviceaccount-token-controller',
  start: (setup) => {
    const { serviceAccountPrivateKey: privateKey } = setup.config
    if (privateKey === undefined) return
    setup.watch(serviceAccounts)
    setup.reconcileEach(secrets, {
      name: 'serviceaccount-token',
      scope: tokenSecrets,
      reconcile: (context, secret) => reconcile(context, privateKey, secret),
    })
    const keys = (secret: Secret) => [
      `${keyOf(secret)}/${secret.metadata.annotations?.[accountNameAnnotation]}`,
    ]
    setup.reconcileKeys({
      name: 'serviceaccount-token-references',
      sources: [setup.keysOf(secrets, { scope: tokenSecrets, keys })],
      reconcile: removeReference,
    })
  },
}

async function reconcile(context: ReconcileContext, privateKey: string, secret: Secret): Promise<void> {
  const { namespace, annotations } = secret.metadata
  const account = context.read(serviceAccounts).get(namespace, annotations?.[accountNameAnnotation] ?? '')
  const { crypto } = context.platform
  const sign = (claims: Readonly<Record<string, string>>): string => {
    const publicKey = crypto.publicKeyOf(privateKey)
    const method = accountTokenMethodOf(crypto, publicKey)
    return signJwt(crypto, { method, privateKey, keyId: keyIdOf(crypto, publicKey) }, claims)
  }
  const action = planTokenSecret({ secret, account, rootCa: context.config.rootCa, sign })
  if (action.type === 'update') await context.update(secrets, action.secret)
  if (action.type === 'delete') await context.delete(secrets, secret)
}

/** Takes a deleted token out of its account's `secrets`. The key is `namespace/secret/account`. */
async function removeReference(context: ReconcileContext, key: string): Promise<void> {
  const [namespace, secretName = '', accountName = ''] = key.split('/')
  if (context.read(secrets, tokenSecrets).get(namespace, secretName)) return
  const account = context.read(serviceAccounts).get(namespace, accountName)
  if (!account?.secrets?.some(({ name }) => name === secretName)) return
  const next = { ...account, secrets: account.secrets.filter(({ name }) => name !== secretName) }
  await context.update(serviceAccounts, next)
}
