/** Bugs in memcached commands and their order on a connection. */
import type { Bugs } from '../plant.ts'

export const COMMAND_BUGS: Bugs = {
  'noreply-not-awaited': {
    what: "a server's read does not wait for a noreply write of its key",
    plan: ['volatile'],
    edit: [
      'server/memcached/connection.ts',
      'this.writes.isInFlight(slot.number) && isUnanswered(request)',
      'false',
    ],
  },
  'noreply-not-awaited-by-proxy': {
    what: "a proxy's read does not wait for a noreply write of its key",
    plan: ['volatile'],
    edit: ['proxy/connection.ts', 'if (isUnanswered(request))', 'if (false)'],
  },
  'noreply-undoes-write': {
    what: 'a write to a volatile cache stops waiting for a deferred noreply write after 2 s',
    plan: ['volatile'],
    trips: 'no noreply write undoes a later write',
    edit: ['server/memcached/connection.ts', "delays('write',", "delays('read',"],
  },
  'closed-drops-writes': {
    what: 'a connection that closes drops the writes that it has received',
    plan: ['volatile'],
    trips: 'received writes take effect',
    edit: ['server/memcached/client-socket.ts', 'isOver || !isInputLeft', 'true'],
  },
  'incr-where-asked': {
    what: 'the receiving server executes an increment as a read and a set',
    plan: ['cheap', 'all commands'],
    edit: [
      'server/memcached/connection.ts',
      'this.store.write(command, slot)',
      `{ const [verb, key, delta] = command.toString('latin1').trimEnd().split(' ');
        const held = verb === 'incr' && !meta ? this.store.localView.itemsFor(key)?.get(key) : undefined;
        const sum = held && String(BigInt(String(held.value).trim()) + BigInt(delta));
        const set = held && Buffer.from(\`set \${key} \${held.flags} 0 \${sum.length}\\r\\n\${sum}\\r\\n\`);
        slot.sum = sum;
        this.store.write(set ?? command, slot); }`,
    ],
    moreEdits: [
      [
        'server/memcached/connection.ts',
        'replyLine(outcome)\n    slot.audit',
        "slot.sum && outcome.kind === 'applied' ? slot.sum : replyLine(outcome)\n    slot.audit",
      ],
    ],
  },
  'unlogged-touch': {
    what: 'a get-and-touch changes only its reply, not the item',
    plan: ['cheap', 'all commands'],
    edit: [
      'server/memcached/touching-reads.ts',
      'change = after === undefined ? null : canonicalGet(key, options)',
      'change = null',
    ],
  },
  'append-keeps-unique': {
    what: "an append keeps the item's CAS unique",
    plan: ['cheap', 'all commands'],
    edit: [
      'server/keystore/state-machine.ts',
      'const joined = { ...item, flags,',
      'const joined = { ...item, casUnique: current.casUnique, flags,',
    ],
  },
  'neighbours-unique': {
    what: "a batched binary set is answered with the previous set's CAS unique",
    plan: ['cheap', 'binary only'],
    edit: [
      'protocol/memcached/binary-replies.ts',
      'let cas = lastUnique - packets.length',
      'let cas = lastUnique - packets.length - (packets.length > 1 ? 1 : 0)',
    ],
  },
  'failed-get-missed': {
    what: 'a failed binary get is reported as a miss',
    plan: ['cheap', 'binary only'],
    edit: [
      'protocol/memcached/binary-replies.ts',
      'const [status, why] =',
      `if (packet.opcode === OPCODE.get && failure !== 'NOT_FOUND') return missPacket(packet)
      const [status, why] =`,
    ],
  },
  'quiet-failure': {
    what: 'a failed quiet binary write gets no reply, which implies success',
    plan: ['cheap', 'binary only'],
    edit: [
      'protocol/memcached/binary-replies.ts',
      'return errorPacket(packet, status, why)',
      "return packet.isQuiet ? '' : errorPacket(packet, status, why)",
    ],
  },
  'read-after-old-write': {
    what: 'a pipelined read is confirmed by a write that was submitted before the read arrived',
    plan: ['cheap', 'deep pipelines'],
    edit: ['server/memcached/read-queue.ts', 'writes.count > writes.countAtInput', 'true'],
  },
  'read-after-next-write': {
    what: 'a follower executes pinned reads after the write behind them if it starts a batch',
    plan: ['cheap', 'deep pipelines'],
    trips: 'pipelined requests take effect in order',
    edit: [
      'server/write/forwarder.ts',
      'this.#outbox.beforeApply(run, 0)',
      'this.first = () => this.#outbox.beforeApply(run, 0)',
    ],
    moreEdits: [
      [
        'server/write/forwarder.ts',
        'this.#outbox.applied(run.run,',
        'if (run.isNew && run.done === 0) this.first(); this.#outbox.applied(run.run,',
      ],
    ],
  },
  'streamed-gat-overtaken': {
    what: 'a write overtakes the rest of a streamed gat once a part of it has been logged',
    plan: ['cheap', 'deep pipelines'],
    edit: [
      'server/memcached/read-queue.ts',
      'this.isChanging = false',
      'this.isChanging = false; this.streamed = null',
    ],
  },
  'unique-constant': {
    what: 'every set gives its item the same CAS unique',
    plan: ['moving', 'no watchers'],
    trips: 'a CAS unique names one version',
    edit: [
      'server/keystore/state-machine.ts',
      'flags: command.flags, expiresAtMs, casUnique,',
      'flags: command.flags, expiresAtMs, casUnique: 1,',
    ],
  },
  'touch-lost': {
    what: 'a touch is acknowledged, but its item keeps the old expiry',
    plan: ['standalone', 'no full store'],
    trips: 'no acknowledged write is lost',
    edit: [
      'server/keystore/state-machine.ts',
      'if (expiresAtMs !== current.expiresAtMs)',
      'if (false)',
    ],
  },
  'delete-lost': {
    what: 'a delete is acknowledged, but its item stays',
    plan: ['standalone', 'no full store'],
    trips: 'no logout is undone',
    edit: [
      'server/keystore/state-machine.ts',
      "if (isPlain && verb === 'delete') {",
      "if (isPlain && verb === 'delete') { return DELETED",
    ],
    moreEdits: [
      [
        'server/keystore/state-machine.ts',
        'if (!isCleared && !isStale) {',
        'if (!isCleared && !isStale) { return DELETED',
      ],
    ],
  },
  'append-unique-falls': {
    what: 'each append gets a lower CAS unique',
    plan: ['proxy', 'no shards'],
    trips: 'writes take effect in order',
    edit: [
      'server/keystore/state-machine.ts',
      'const joined = { ...item,',
      'const joined = { ...item, casUnique: current.casUnique - 1,',
    ],
  },
}
