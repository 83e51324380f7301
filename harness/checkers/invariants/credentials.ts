/**
 * The invariants of the controllers of tokens, certificates, roles and policies. Each `rule` says what is
 * guaranteed, and `invariant.ts` how stale a controller's view may be.
 */
import { validatingAdmissionPolicies } from '../../../lib/api/admissionregistration/validating-admission-policy.ts'
import { certificateSigningRequests } from '../../../lib/api/certificates/certificate-signing-request.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { serviceAccounts } from '../../../lib/api/core/service-account.ts'
import { isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import { canonicalJson, deepEqual } from '../../../lib/api/meta/json.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import { parseApiTime } from '../../../lib/api/meta/time.ts'
import type {
  CertificateSigningRequest,
  ClusterRole,
  ConfigMap,
  Secret,
  ServiceAccount,
} from '../../../lib/api/persisted.ts'
import { clusterRoles } from '../../../lib/api/rbac/cluster-role.ts'
import type { ApiObject } from '../../../lib/client/index.ts'
import {
  firstProblem,
  type ControllerInvariant,
  on,
  onDelete,
  onUpdate,
  problemIf,
  unless,
} from './invariant.ts'

const hourMs = 3_600_000
const accountType = 'kubernetes.io/service-account-token'
const kubeletSigner = 'kubernetes.io/kube-apiserver-client-kubelet'
const signaturePrefix = 'jws-kubeconfig-'

const ageMs = ({ metadata }: ApiObject, wallMs: number): number =>
  wallMs - (parseApiTime(metadata.creationTimestamp) ?? wallMs)
const accountNameOf = ({ metadata }: Secret): string =>
  metadata.annotations?.['kubernetes.io/service-account.name'] ?? ''

function belongsTo({ metadata }: Secret, account: ServiceAccount | undefined): boolean {
  const uid = metadata.annotations?.['kubernetes.io/service-account.uid']
  return account !== undefined && (uid === undefined || uid === account.metadata.uid)
}

export const accountTokenInvariant: ControllerInvariant = {
  rule: 'A token Secret is filled while its ServiceAccount exists, and is deleted only when that is gone.',
  safety: [
    on(secrets, (change, view) => {
      const { before, after } = change
      if (before?.type !== accountType) return 'is not a token'
      const accounts = view.states(serviceAccounts, before.metadata.namespace, accountNameOf(before))
      if (!after)
        return unless(
          // A cached account with another uid also justifies the deletion.
          // See "a token names another uid" in `transcripts/exemptions.txt`.
          view.statesSince(change, serviceAccounts, accountNameOf(before)).includes(undefined) ||
            accounts.some((account) => account && !belongsTo(before, account)),
          'was deleted while its account exists',
        )
      return unless(
        accounts.some((account) => belongsTo(before, account) && belongsTo(after, account)),
        "got another account's token",
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(
      objects.list(secrets).filter(({ type }) => type === accountType),
      (secret) =>
        unless(
          secret.data?.['token'] &&
            belongsTo(
              secret,
              objects.get(serviceAccounts, `${secret.metadata.namespace}/${accountNameOf(secret)}`),
            ),
          'is empty or has no account',
        ),
    ),
}

export const legacyTokenInvariant: ControllerInvariant = {
  rule: 'Only an old, unused legacy token is invalidated or deleted.',
  safety: [
    on(secrets, ({ before }, { wallMs }) =>
      unless(
        before?.type === accountType && ageMs(before, wallMs) > 364 * 24 * hourMs,
        'is not an old token',
      ),
    ),
  ],
}

const expiryMs = ({ data }: Secret): number => parseApiTime(atob(data?.['expiration'] ?? '')) ?? Infinity
const tokenIdOf = ({ data }: Secret): string => atob(data?.['token-id'] ?? '')
const signersOf = (map: ConfigMap | undefined): string[] =>
  Object.keys(map?.data ?? {})
    .filter((key) => key.startsWith(signaturePrefix))
    .map((key) => key.slice(signaturePrefix.length))

export const tokenCleanerInvariant: ControllerInvariant = {
  rule: 'A bootstrap token is deleted when it has expired, and not before.',
  safety: [
    onDelete(secrets, (secret, view) =>
      unless(expiryMs(secret) <= view.wallMs, 'was deleted before it expired'),
    ),
  ],
  findPendingWork: (objects, wallMs) =>
    firstProblem(objects.list(secrets), (secret) =>
      unless(expiryMs(secret) > wallMs + 60_000, 'has expired or is about to'),
    ),
}

export const bootstrapSignerInvariant: ControllerInvariant = {
  rule: 'cluster-info is signed with exactly the bootstrap tokens that exist, and is otherwise unchanged.',
  safety: [
    onUpdate(configMaps, (before, after, view) => {
      const ids = view.all(secrets, 'kube-system').map(tokenIdOf)
      return (
        unless(before.data?.['kubeconfig'] === after.data?.['kubeconfig'], 'has another kubeconfig') ??
        unless(
          signersOf(after).every((id) => ids.includes(id)),
          'was signed with a token that does not exist',
        )
      )
    }),
  ],
  findPendingWork: (objects) => {
    const map = objects.get(configMaps, 'kube-public/cluster-info')
    const ids = objects.list(secrets, 'kube-system').map(tokenIdOf)
    return problemIf(
      map && !deepEqual(signersOf(map).sort(), ids.sort()),
      'cluster-info has the wrong signatures',
    )
  },
}

const has = ({ status }: CertificateSigningRequest, type: string): boolean =>
  isConditionTrue(status.conditions, type)

export const certificateApprovalInvariant: ControllerInvariant = {
  rule: 'A certificate request is approved automatically only if it needs no manual approval.',
  safety: [
    onUpdate(certificateSigningRequests, (before, after) =>
      unless(
        has(before, 'Approved') ||
          !has(after, 'Approved') ||
          (!has(before, 'Denied') && after.spec.signerName === kubeletSigner),
        'needs manual approval',
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(certificateSigningRequests), (request) =>
      unless(
        request.spec.signerName !== kubeletSigner || has(request, 'Approved') || has(request, 'Denied'),
        'has not been approved',
      ),
    ),
}

export const certificateSigningInvariant: ControllerInvariant = {
  rule: 'A valid certificate request is signed once, and only after its approval.',
  safety: [
    onUpdate(certificateSigningRequests, (before, after) =>
      unless(
        before.status.certificate === after.status.certificate ||
          (!before.status.certificate && has(before, 'Approved') && !has(before, 'Denied')),
        'was signed without approval, or twice',
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(certificateSigningRequests), (request) => {
      const { signerName, usages } = request.spec
      const isDue = has(request, 'Approved') && signerName.startsWith('kubernetes.io/')
      const isValid = usages?.includes('client auth') === true
      return (
        unless(Boolean(request.status.certificate) === (isDue && isValid), 'is wrongly signed or unsigned') ??
        unless(has(request, 'Failed') === (isDue && !isValid), 'has the wrong Failed condition')
      )
    }),
}

export const certificateCleanerInvariant: ControllerInvariant = {
  rule: 'A certificate request is deleted only when it is old enough.',
  safety: [
    onDelete(certificateSigningRequests, (request, { wallMs }) =>
      unless(
        ageMs(request, wallMs) >
          (request.status.certificate ? (request.spec.expirationSeconds ?? 3600) * 1000 : hourMs),
        'was deleted too early',
      ),
    ),
  ],
}

const rulesOf = ({ rules = [] }: ClusterRole): string[] => rules.map(canonicalJson)

function aggregated({ aggregationRule }: ClusterRole, roles: readonly ClusterRole[]): Set<string> {
  const selectors = (aggregationRule?.clusterRoleSelectors ?? []).map(labelSelectorFrom)
  return new Set(
    roles
      .filter(({ metadata }) => selectors.some((selector) => matchesLabels(selector, metadata.labels)))
      .flatMap(rulesOf),
  )
}

export const aggregationInvariant: ControllerInvariant = {
  rule: 'An aggregated ClusterRole has exactly the rules of the roles that it selects.',
  safety: [
    onUpdate(clusterRoles, (_before, after, view) => {
      const allowed = aggregated(after, view.all(clusterRoles))
      return unless(
        after.aggregationRule && rulesOf(after).every((rule) => allowed.has(rule)),
        'has a rule of no selected role',
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(
      objects.list(clusterRoles).filter((role) => role.aggregationRule),
      (role) =>
        unless(
          deepEqual(rulesOf(role).sort(), [...aggregated(role, objects.list(clusterRoles))].sort()),
          'has outdated rules',
        ),
    ),
}

export const policyStatusInvariant: ControllerInvariant = {
  rule: "A policy's status describes its current spec, which the controller does not change.",
  safety: [
    onUpdate(validatingAdmissionPolicies, (before, after) =>
      unless(deepEqual(before.spec, after.spec), 'has another spec'),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(validatingAdmissionPolicies), ({ metadata, status }) =>
      unless(status?.observedGeneration === metadata.generation, 'has an outdated status'),
    ),
}
