/** Messages of the Health service. Source: grpc.io `grpc/health/v1/health.proto`. */
import { choice, enumKind, repeated, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { message, nested } from '../../lib/platform/encoding/protobuf/message.ts'

export const HealthCheckRequest = message({ service: text(1) })
export const HealthCheckResponse = message({
  status: choice(1, enumKind(['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'])),
})

/** Protobuf encodes a map as repeated key-value entries. */
const HealthEntry = message({ key: text(1), value: nested(2, () => HealthCheckResponse) })
export const HealthListResponse = message({ statuses: repeated(nested(1, () => HealthEntry)) })
