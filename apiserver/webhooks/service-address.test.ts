/** Tests endpoint selection for webhook and APIService backends. */
import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import type { EndpointSlice } from '../../lib/api/types.ts'
import { chooseServiceAddress, readyAddresses } from './service-address.ts'

void t.test('loopback and link-local endpoints are never dialed', async (t) => {
  const first = { int: () => 0 }
  const at = (host: string) => ({ host, port: 443 })
  for (const host of [
    '127.0.0.1',
    '::1',
    '0.0.0.0',
    '169.254.169.254',
    'fe80::1',
    '::ffff:127.0.0.1',
    'localhost',
  ]) {
    t.throws(() => chooseServiceAddress([at(host)], 'web', first), /^address not allowed: /, host)
    t.same(chooseServiceAddress([at(host), at('10.64.0.9')], 'web', first), at('10.64.0.9'))
  }
  t.throws(() => chooseServiceAddress([], 'web', first), /no endpoints available for service "web"/)
})

void t.test('selects ready endpoints by port name and uses their target port', async (t) => {
  const slice = (service: string, more: object): EndpointSlice =>
    trusted<EndpointSlice>({
      metadata: { labels: { 'kubernetes.io/service-name': service } },
      ports: [
        { name: 'hook', port: 8443 },
        { name: 'metrics', port: 9000 },
      ],
      ...more,
    })
  const endpoints = [{ addresses: ['10.0.0.1'] }, { addresses: ['10.0.0.2'], conditions: { ready: false } }]
  const slices = [slice('web', { endpoints }), slice('other', { endpoints: [{ addresses: ['10.0.0.3'] }] })]
  t.same(readyAddresses(slices, 'web', 'hook'), [{ host: '10.0.0.1', port: 8443 }])
  t.same(readyAddresses(slices, 'web', 'none'), [])
})
