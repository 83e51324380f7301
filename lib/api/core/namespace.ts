/**
 * Namespace (v1): a scope for names. Deleting a namespace deletes its contents.
 *
 * Source: kubernetes pkg/registry/core/namespace/strategy.go, pkg/apis/core/v1/defaults.go.
 */
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, checkText, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { withFields } from '../meta/json.ts'
import { defineKind, fullVerbs } from '../meta/kind-definition.ts'
import { finalizerProblems } from '../meta/metadata-validation.ts'
import type { Namespace } from '../types.ts'

/** Lets label selectors match a namespace by name. */
export const namespaceNameLabel = 'kubernetes.io/metadata.name'
/** The namespace controller removes this finalizer once the namespace is empty. */
export const namespaceFinalizer = 'kubernetes'

function setDefaults(namespace: Namespace): Namespace {
  const { name = '', labels } = namespace.metadata
  if (name === '' || labels?.[namespaceNameLabel] === name) return namespace
  const metadata = { ...namespace.metadata, labels: { ...labels, [namespaceNameLabel]: name } }
  return { ...namespace, metadata }
}

function prepareForCreate(namespace: Namespace): Namespace {
  const finalizers = namespace.spec?.finalizers ?? []
  const all = finalizers.includes(namespaceFinalizer) ? finalizers : [...finalizers, namespaceFinalizer]
  return { ...namespace, spec: { ...namespace.spec, finalizers: all }, status: { phase: 'Active' } }
}

function validateStatusUpdate({ metadata, status }: Namespace): FieldErrors {
  const [phase, when] = metadata.deletionTimestamp ? ['Terminating', 'not empty'] : ['Active', 'empty']
  return status?.phase === phase
    ? []
    : [
        invalidValue(
          'status.phase',
          status?.phase,
          `may only be '${phase}' if \`deletionTimestamp\` is ${when}`,
        ),
      ]
}

export const namespaces = defineKind<Namespace>({
  group: '',
  version: 'v1',
  kind: 'Namespace',
  resource: 'namespaces',
  namespaced: false,
  definition: 'io.k8s.api.core.v1.Namespace',
  shortNames: ['ns'],
  verbs: fullVerbs.filter((verb) => verb !== 'deletecollection'),
  nameFormat: 'label',
  hasStatus: true,
  subresources: [{ name: 'finalize', verbs: ['update'], group: '', version: 'v1', kind: 'Namespace' }],
  setDefaults,
  prepareForCreate,
  // Finalizers change only through /finalize.
  prepareForUpdate: (next, previous) => withFields(next, { spec: previous.spec }),
  hasOwnFinalizers: ({ spec }) => (spec?.finalizers ?? []).length > 0,
  prepareForDeletion: (namespace) => ({
    ...namespace,
    metadata: { ...namespace.metadata, deletionGracePeriodSeconds: undefined },
    status: { ...namespace.status, phase: 'Terminating' },
  }),
  zeroStatus: { phase: 'Active' },
  validate: ({ spec }) =>
    checkEach('spec.finalizers', spec?.finalizers, (at, name) => checkText(at, name, finalizerProblems)),
  validateStatusUpdate,
  columns: [
    nameColumn(),
    column('Status', 'The status of the namespace', ({ status }) => status?.phase ?? ''),
    ageColumn(),
  ],
  selectableFields: { 'status.phase': ({ status }) => status?.phase ?? '' },
})
