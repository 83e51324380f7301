import t from 'tap'
import { services } from '../../../lib/api/core/service.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import { anyKind } from '../../../lib/api/meta/kind-definition.ts'
import { conflict } from '../../../lib/api/meta/status.ts'
import { serviceCIDRs } from '../../../lib/api/networking/service-cidr.ts'
import type { ApiWrite } from '../../../lib/client/model/api-backend.ts'
import { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { refusalProblem } from './write-checks.ts'

t.test('a ServiceCIDR may refuse a Service only once its deletion has begun', async (t) => {
  const objects = new ObjectLog(() => 0)
  for (const [index, metadata] of [{}, { deletionTimestamp: '2026-01-01T00:00:00Z' }].entries())
    objects.record(
      { kind: anyKind(serviceCIDRs), key: 'extra', revision: index + 1, causes: [] },
      { apiVersion: 'networking.k8s.io/v1', kind: 'ServiceCIDR', metadata: { name: 'extra', ...metadata } },
    )
  const write = trusted<ApiWrite>({
    verb: 'create',
    kind: services,
    namespace: 'default',
    name: 'a',
    options: {},
  })
  const until = (ceiling: number) =>
    refusalProblem(objects, write, trusted({ floor: 1, ceiling }), conflict(serviceCIDRs, 'extra', 'deleted'))
  t.match(until(1), 'its ServiceCIDR was active')
  t.equal(until(2), undefined)
})
