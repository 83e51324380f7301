/**
 * RuntimeClass (node.k8s.io/v1): selects the container runtime for a pod.
 *
 * Source: pkg/apis/node/validation.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import { resourceNameProblems, validateAmounts } from '../core/resource-validation.ts'
import { validateTolerations } from '../core/scheduling-validation.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkText, checkUnique, collect } from '../meta/field-checks.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { labelProblems } from '../meta/labels.ts'
import { dns1123LabelProblems } from '../meta/names.ts'
import type { RuntimeClass } from '../types.ts'

export const runtimeClasses = defineKind<RuntimeClass>({
  group: 'node.k8s.io',
  version: 'v1',
  kind: 'RuntimeClass',
  resource: 'runtimeclasses',
  namespaced: false,
  createsOnUpdate: true,
  definition: 'io.k8s.api.node.v1.RuntimeClass',
  updatesUnconditionally: false,
  validate: ({ handler, overhead, scheduling }) =>
    collect(
      checkText('handler', handler ?? '', dns1123LabelProblems),
      validateAmounts('overhead.podFixed', overhead?.podFixed, resourceNameProblems),
      labelProblems(scheduling?.nodeSelector, 'scheduling.nodeSelector'),
      validateTolerations(scheduling?.tolerations, 'scheduling.tolerations'),
      checkUnique(
        'scheduling.tolerations',
        scheduling?.tolerations?.map(({ tolerationSeconds: _seconds, ...rest }) => rest),
      ),
    ),
  validateUpdate: (next, previous) => immutableProblems(next.handler, previous.handler, 'handler'),
  columns: [
    nameColumn(),
    column('Handler', 'Name of the runtime.', ({ handler }) => handler ?? ''),
    ageColumn(),
  ],
})
