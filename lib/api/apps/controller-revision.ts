/**
 * ControllerRevision (apps/v1): an immutable snapshot of a DaemonSet or StatefulSet template.
 *
 * Source: kubernetes pkg/apis/apps/validation/validation.go (ValidateControllerRevision).
 */
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import { checkBounds, type FieldErrors } from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { withDefaults } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { controllerOf, parseApiVersion } from '../meta/owner.ts'
import type { ControllerRevision } from '../types.ts'
import { immutableProblems } from './workload-validation.ts'

function validate(revision: ControllerRevision): FieldErrors {
  const missing = revision.data === undefined ? [required('data', 'data is mandatory')] : []
  return [...missing, ...checkBounds('revision', revision.revision, 0)]
}

function controllerText(revision: ControllerRevision): string {
  if (revision.metadata === undefined) return none
  const owner = controllerOf(revision)
  if (owner === undefined) return none
  const { group } = parseApiVersion(owner.apiVersion ?? '')
  return `${(owner.kind ?? '').toLowerCase()}${group === '' ? '' : `.${group}`}/${owner.name ?? ''}`
}

export const controllerRevisions = defineKind<ControllerRevision>({
  group: 'apps',
  version: 'v1',
  kind: 'ControllerRevision',
  resource: 'controllerrevisions',
  namespaced: true,
  definition: 'io.k8s.api.apps.v1.ControllerRevision',
  setDefaults: (object) => withDefaults(object, { revision: 0 }),
  validate,
  validateUpdate: (next, previous) => immutableProblems(next.data, previous.data, 'data'),
  columns: [
    nameColumn(),
    column('Controller', 'Controller of the object', controllerText),
    column('Revision', 'Revision number.', ({ revision }) => revision ?? 0, {
      type: 'integer',
    }),
    ageColumn(),
  ],
})
