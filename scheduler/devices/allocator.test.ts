import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import type {
  Device,
  DeviceClaim,
  DeviceRequestAllocationResult,
  ResourceSliceSpec,
} from '../../lib/api/types.ts'
import { allocate } from './allocator.ts'
import { Inventory } from './inventory.ts'
import { DeviceLedger } from './ledger.ts'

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
function chosen(...args: Parameters<typeof resultOf>): string | undefined {
  const result = resultOf(...args)
  return typeof result === 'string' ? undefined : result.map(({ offer }) => offer.spec.name).join()
}

function resultOf(
  slices: readonly ResourceSliceSpec[],
  devices: DeviceClaim,
  taken: readonly Partial<DeviceRequestAllocationResult>[] = [],
) {
  const inventory = new Inventory(slices.map((spec, index) => ({ metadata: { name: `s${index}` }, spec })))
  const node = trusted<Parameters<typeof allocate>[1]>({ metadata: { name: 'n1' } })
  const ledger = new DeviceLedger()
  for (const { device = '', ...more } of taken)
    ledger.record(
      { request: 'r', driver, pool: 'p', device, ...more },
      inventory.offersFor(node).find(({ spec }) => spec.name === device),
    )
  return allocate([{ name: 'c', devices }], node, {
    inventory,
    ledger,
    classOf: () => trusted({ spec: {} }),
  })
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

t.test("a request for all devices waits while one of the node's pools is incomplete", async (t) => {
  const half = slice({ pool: { name: 'q', generation: 1, resourceSliceCount: 2 }, devices: [{ name: 'd' }] })
  const all = { requests: [request('r', { allocationMode: 'All' })] }
  t.throws(() => resultOf([...three, half], all), /pool gpu.example.com\/q is/)
  t.equal(chosen([...three, { ...half, nodeName: 'n2' }], all), 'a,b,c')
  t.equal(chosen([...three, half], { requests: [request('r')] }), 'a')
})

t.test('a selector that fails on a device matters only if the search reaches that device', async (t) => {
  const slices = [slice({ devices: [onBus('a', 0), { name: 'plain' }, onBus('c', 0)] })]
  const claim = (more = {}) => ({
    requests: [request('r', { ...where(`device.attributes["${driver}"].bus == 0`), ...more })],
  })
  t.equal(chosen(slices, claim()), 'a')
  t.equal(chosen(slices, claim({ count: 2 }), [{ device: 'plain' }]), 'a,c')
  for (const more of [{ count: 2 }, { count: 4 }, { allocationMode: 'All' }])
    t.throws(() => chosen(slices, claim(more)), /CEL runtime error/)
})

t.test('more requests than devices fail without trying every order', async (t) => {
  const requests = Array.from({ length: 9 }, (_, index) => request(`r${index}`))
  const bus = (id: number, length: number) =>
    Array.from({ length }, (_, index) => onBus(`d${id}-${index}`, id))
  t.match(resultOf([slice({ devices: bus(0, 8) })], { requests }), /^no combination/)
  const constraints = [{ matchAttribute: `${driver}/bus` }]
  t.match(chosen([slice({ devices: [...bus(0, 8), ...bus(1, 9)] })], { requests, constraints }), /^d1-0,/)
})
