import t from 'tap'
import { trusted } from '../../api/meta/json.ts'
import type {
  Device,
  DeviceClaim,
  DeviceRequestAllocationResult,
  ResourceSliceSpec,
} from '../../api/types.ts'
import { allocate } from './allocator.ts'
import { Inventory } from './inventory.ts'
import { Ledger } from './ledger.ts'

const driver = 'gpu.example.com'
const slice = (more: Partial<ResourceSliceSpec>, resourceSliceCount = 1): ResourceSliceSpec => ({
  driver,
  nodeName: 'n1',
  pool: { name: 'p', generation: 1, resourceSliceCount },
  ...more,
})
const request = (name: string, more: object = {}) => ({
  name,
  exactly: { deviceClassName: 'gpu', allocationMode: 'ExactCount', count: 1, ...more },
})
const where = (expression: string) => ({ selectors: [{ cel: { expression } }] })

/** The chosen devices, or undefined. */
function chosen(
  slices: readonly ResourceSliceSpec[],
  devices: DeviceClaim,
  taken: readonly Partial<DeviceRequestAllocationResult>[] = [],
): string | undefined {
  const inventory = new Inventory(slices.map((spec, index) => ({ metadata: { name: `s${index}` }, spec })))
  const node = trusted<Parameters<typeof allocate>[1]>({ metadata: { name: 'n1' } })
  const ledger = new Ledger()
  for (const { device = '', ...more } of taken)
    ledger.record(
      { request: 'r', driver, pool: 'p', device, ...more },
      inventory.offersFor(node).find(({ spec }) => spec.name === device),
    )
  const result = allocate([{ name: 'c', devices }], node, {
    inventory,
    ledger,
    classOf: () => trusted({ spec: {} }),
  })
  return typeof result === 'string' ? undefined : result.map(({ offer }) => offer.spec.name).join()
}

const onBus = (name: string, bus: number): Device => ({ name, attributes: { bus: { int: bus } } })
const three = [slice({ devices: [onBus('a', 0), onBus('b', 1), onBus('c', 1)] })]

t.test('an allocated device is not chosen again, except for admin access', async (t) => {
  t.equal(chosen(three, { requests: [request('r', { count: 2 })] }, [{ device: 'a' }]), 'b,c')
  t.equal(
    chosen(three, { requests: [request('r', { allocationMode: 'All' })] }, [{ device: 'a' }]),
    undefined,
  )
  t.equal(chosen(three, { requests: [request('r', { adminAccess: true })] }, [{ device: 'a' }]), 'a')
  t.equal(chosen(three, { requests: [request('r')] }, [{ device: 'a', adminAccess: true }]), 'a')
})

t.test('the search backtracks for a later request, and for constraints', async (t) => {
  const picky = request('second', where(`device.attributes["${driver}"].bus == 0`))
  t.equal(chosen(three, { requests: [request('first'), picky] }), 'b,a')
  const pair = [request('r', { count: 2 })]
  t.equal(chosen(three, { requests: pair, constraints: [{ matchAttribute: `${driver}/bus` }] }), 'b,c')
  t.equal(
    chosen(three, { requests: pair, constraints: [{ distinctAttribute: `${driver}/bus` }] }, [
      { device: 'a' },
    ]),
    undefined,
  )
})

t.test("another node's devices, and those of an old generation, are not offered", async (t) => {
  const one = { requests: [request('r')] }
  t.equal(chosen([slice({ nodeName: 'n2', devices: [{ name: 'a' }] })], one), undefined)
  const newer = slice({
    pool: { name: 'p', generation: 2, resourceSliceCount: 1 },
    devices: [{ name: 'new' }],
  })
  t.equal(chosen([...three, newer], one), 'new')
})

t.test('a tainted device needs a toleration', async (t) => {
  const slices = [slice({ devices: [{ name: 'a', taints: [{ key: 'hot', effect: 'NoSchedule' }] }] })]
  t.equal(chosen(slices, { requests: [request('r')] }), undefined)
  t.equal(
    chosen(slices, { requests: [request('r', { tolerations: [{ key: 'hot', operator: 'Exists' }] })] }),
    'a',
  )
})

t.test('partitions of a device share its counters', async (t) => {
  const using = (name: string, value: string) => ({
    name,
    consumesCounters: [{ counterSet: 'card', counters: { memory: { value } } }],
  })
  const slices = [
    slice({ sharedCounters: [{ name: 'card', counters: { memory: { value: '8Gi' } } }] }, 2),
    slice({ devices: [using('whole', '8Gi'), using('left', '4Gi'), using('right', '4Gi')] }, 2),
  ]
  t.equal(chosen(slices, { requests: [request('r', { count: 2 })] }), 'left,right')
  t.equal(chosen(slices, { requests: [request('r')] }, [{ device: 'left' }]), 'right')
  t.equal(chosen(slices, { requests: [request('r')] }, [{ device: 'whole' }]), undefined)
})

t.test('a shareable device is allocated until its capacity is used up', async (t) => {
  const slices = [
    slice({
      devices: [{ name: 'nic', allowMultipleAllocations: true, capacity: { speed: { value: '10' } } }],
    }),
  ]
  const taken = [{ device: 'nic', shareID: 'x', consumedCapacity: { speed: '6' } }]
  const wanting = (speed: string) => ({ requests: [request('r', { capacity: { requests: { speed } } })] })
  t.equal(chosen(slices, wanting('4'), taken), 'nic')
  t.equal(chosen(slices, wanting('5'), taken), undefined)
})
