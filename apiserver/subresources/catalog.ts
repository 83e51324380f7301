/** Registers the handlers for subresources, and for action kinds such as reviews, which are not stored. */
import type { Kind } from '../../lib/api/kind.ts'
import { defined } from '../../lib/platform/assert.ts'
import { hookKey } from '../registry/hooks.ts'
import { serveApproval } from './approval.ts'
import { createBinding, serveBinding } from './binding.ts'
import { serveEviction } from './eviction.ts'
import { serveFinalize } from './finalize.ts'
import { serveLog } from './log.ts'
import { serveNodeStorage } from './node-storage.ts'
import { serveEphemeralContainers, serveResize } from './pod-parts.ts'
import { serveProxy } from './proxy.ts'
import { serveScale } from './scale.ts'
import { createReview } from './reviews.ts'
import type { SubresourceVerb } from './subresource.ts'
import { requireUpgrade } from './upgrade.ts'
import { serveToken } from './token.ts'

const catalog: Readonly<Record<string, SubresourceVerb>> = {
  'certificatesigningrequests.certificates.k8s.io/approval': serveApproval,
  'namespaces/finalize': serveFinalize,
  'nodes/proxy': serveProxy,
  'nodes/storage': serveNodeStorage,
  'pods/attach': requireUpgrade,
  'pods/binding': serveBinding,
  'pods/ephemeralcontainers': serveEphemeralContainers,
  'pods/eviction': serveEviction,
  'pods/exec': requireUpgrade,
  'pods/log': serveLog,
  'pods/portforward': requireUpgrade,
  'pods/proxy': serveProxy,
  'pods/resize': serveResize,
  'serviceaccounts/token': serveToken,
  'services/proxy': serveProxy,
}

const actions: Readonly<Record<string, SubresourceVerb>> = {
  bindings: createBinding,
  'localsubjectaccessreviews.authorization.k8s.io': createReview,
  'selfsubjectaccessreviews.authorization.k8s.io': createReview,
  'selfsubjectreviews.authentication.k8s.io': createReview,
  'selfsubjectrulesreviews.authorization.k8s.io': createReview,
  'subjectaccessreviews.authorization.k8s.io': createReview,
  'tokenreviews.authentication.k8s.io': createReview,
}

/** Returns the POST handler of a kind with `isAction`. */
export function actionOf(kind: Kind): SubresourceVerb {
  return defined(actions[hookKey(kind)], `action of ${hookKey(kind)}`)
}

/** Returns a subresource's handler, or undefined if the generic handlers serve it. */
export function findSubresource(kind: Kind, subresource: string): SubresourceVerb | undefined {
  if (subresource === 'scale' && kind.scale) return serveScale
  const path = `${hookKey(kind)}/${subresource}`
  return Object.hasOwn(catalog, path) ? catalog[path] : undefined
}
