// The Lua scripts of the Redis driver. Each script runs atomically.
//
// A shard's keys all start with KEYS[1], which is `<prefix>{<shard>}`:
//   :h  hash    config (JSON), end, logStart, lastMs (last timestamp), bytes (total payload size),
//               id (unique to each creation; may be absent)
//   :r  stream  one entry per record, with id `<offset>-1` (0-0 is not a valid id); fields t (time), d (payload),
//               k (key, if any), g (once per tag)
//   :k  hash    key -> offset of its latest record
//   :t  zset    `<tag> 00 <offset in 16 digits>`, all with score 0, so that they sort by bytes
//   :d  zset    keys whose latest record is a tombstone, scored by its time (compacted shards)
//   :p  hash    producer id -> msgpack [epoch, [sequence, records, first offset], ...up to 5]
//   :w  hash    writer -> msgpack [attempt, reply], to deduplicate retries
//
// Write scripts are fenced. Their last key is `<prefix>claimed`, which holds the highest exclusive epoch. The hash
// `<prefix>claimed:writers` holds the highest epoch of each named writer. The last two arguments of a write script are
// the caller's name and epoch. The name is empty for an exclusive claim, and both are empty without a claim. A lower
// epoch gets the reply FENCED.
//
// Lua numbers are doubles, exact up to 2^53. '%.0f' prints them in full, unlike tostring().

/**
 * Rejects lower epochs. If a failover has lost the latest claim, the next write by the claim's holder restores the
 * claim.
 */
const COMPARE_CLAIM = `
local claim, writer, epoch = KEYS[#KEYS], ARGV[#ARGV - 1], tonumber(ARGV[#ARGV])
local writers = claim..':writers'
if epoch then
  local claimed = tonumber(redis.call('GET', claim) or 0)
  if claimed > epoch then return {'FENCED', string.format('%.0f', claimed)} end
  if writer == '' then
    if claimed < epoch then redis.call('SET', claim, ARGV[#ARGV]) end
  else
    local own = tonumber(redis.call('HGET', writers, writer) or 0)
    if own > epoch then return {'FENCED', string.format('%.0f', own)} end
    if own < epoch then redis.call('HSET', writers, writer, ARGV[#ARGV]) end
  end
end
`;

/**
 * Lets a script write even at `maxmemory`. Redis checks memory only on a script's first write, and DEL is allowed even
 * when memory is full. Used for the small writes that startup, consuming and trimming require.
 */
const IGNORE_MAXMEMORY = `redis.call('DEL', KEYS[#KEYS]..':none')`;
const MAINTENANCE = `${IGNORE_MAXMEMORY}${COMPARE_CLAIM}`;

export const CLAIM = `${MAINTENANCE}
return {'OK'}
`;

/** Raises another writer's claim, unless it is already higher. ARGV: name, epoch. */
export const FENCE = `${MAINTENANCE}
if tonumber(redis.call('HGET', writers, ARGV[1]) or 0) < tonumber(ARGV[2]) then
  redis.call('HSET', writers, ARGV[1], ARGV[2])
end
return {'OK'}
`;

/**
 * Commits offsets. KEYS: group. ARGV: generation, then pairs of shard and offset. Reply: REPLACED for a stale
 * generation.
 */
export const COMMIT = `${MAINTENANCE}
local generation, newest = tonumber(ARGV[1]), tonumber(redis.call('HGET', KEYS[1], '') or 0)
if newest > generation then return {'REPLACED', string.format('%.0f', newest)} end
if newest < generation then redis.call('HSET', KEYS[1], '', ARGV[1]) end
for i = 2, #ARGV - 2, 2 do redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1]) end
return {'OK'}
`;

/** Deletes the offsets of a shard. KEYS: the groups. ARGV: shard. */
export const DELETE_OFFSETS = `${MAINTENANCE}
for i = 1, #KEYS - 1 do redis.call('HDEL', KEYS[i], ARGV[1]) end
return {'OK'}
`;

/** Deletes a group. KEYS: the group. */
export const DELETE_GROUP = `${MAINTENANCE}
redis.call('DEL', KEYS[1])
return {'OK'}
`;

const COMMON = `
local base = KEYS[1]
local H, R, K, T, D, P, W = base..':h', base..':r', base..':k', base..':t', base..':d', base..':p', base..':w'
local function num(n) return string.format('%.0f', n) end
local function pad(n) return string.format('%016.0f', n) end
local function offsetOf(entry) return tonumber(string.match(entry[1], '^(%d+)-')) end
local head = redis.call('HMGET', H, 'end', 'logStart', 'lastMs', 'bytes', 'config')
if not head[1] then return {'NONE'} end
local last, logStart, lastMs, bytes = tonumber(head[1]), tonumber(head[2]), tonumber(head[3]), tonumber(head[4])
local config = cjson.decode(head[5])
local function drop(entry, keyToo)
  local offset = offsetOf(entry)
  local fields = entry[2]
  for i = 1, #fields, 2 do
    if fields[i] == 'd' then bytes = bytes - #fields[i + 1] end
    if fields[i] == 'g' then redis.call('ZREM', T, fields[i + 1]..'\\0'..pad(offset)) end
    if fields[i] == 'k' and keyToo and redis.call('HGET', K, fields[i + 1]) == num(offset) then
      redis.call('HDEL', K, fields[i + 1])
      redis.call('ZREM', D, fields[i + 1])
    end
  end
  redis.call('XDEL', R, entry[1])
end
`;

/**
 * Appends a group.
 *
 * ARGV: writer, attempt, now, append count, expected end, expected attempt, whether to ignore `maxmemory`. Per append:
 * has producer, id, epoch, sequence, ifEnd or empty, record count. Per record: payload, has key, key, tag count, tags.
 *
 * Reply: OK and, per append, [A first last], [F epoch], [G next sequence] or [E end]. LATE if a later attempt was
 * already applied. BEHIND if the shard is behind the expected end or attempt.
 */
export const APPEND = `if ARGV[7] == '1' then ${IGNORE_MAXMEMORY} end${COMPARE_CLAIM}${COMMON}
local done = redis.call('HGET', W, ARGV[1])
done = done and cmsgpack.unpack(done)
if last < tonumber(ARGV[5]) or tonumber(done and done[1] or 0) < tonumber(ARGV[6]) then return {'BEHIND'} end
if done then
  if done[1] == ARGV[2] then return done[2] end
  if tonumber(done[1]) > tonumber(ARGV[2]) then return {'LATE'} end
end
local compact = config.cleanup == 'compact'
lastMs = math.max(lastMs, tonumber(ARGV[3]))
local at = 8
local reply = {'OK'}
local function admit(id, epoch, sequence, count, moved)
  local known = redis.call('HGET', P, id)
  local state = known and cmsgpack.unpack(known) or {epoch}
  if epoch < state[1] then return {'F', num(state[1])} end
  if epoch > state[1] then state = {epoch} end
  for i = 2, #state do
    local batch = state[i]
    if batch[1] == sequence and batch[2] == count then return {'A', num(batch[3]), num(batch[3] + batch[2] - 1)} end
  end
  local previous = #state > 1 and state[#state]
  if previous and sequence ~= previous[1] + previous[2] then return {'G', num(previous[1] + previous[2])} end
  if moved then return moved end
  if #state > 5 then table.remove(state, 2) end
  state[#state + 1] = {sequence, count, last}
  redis.call('HSET', P, id, cmsgpack.pack(state))
  return nil
end
for _ = 1, tonumber(ARGV[4]) do
  local ifEnd, count = tonumber(ARGV[at + 4]), tonumber(ARGV[at + 5])
  local refusal = ifEnd and ifEnd ~= last and {'E', num(last)} or nil
  if ARGV[at] == '1' then refusal = admit(ARGV[at + 1], tonumber(ARGV[at + 2]), tonumber(ARGV[at + 3]), count, refusal) end
  at = at + 6
  local first = last
  for _ = 1, count do
    local payload, hasKey, key, tags = ARGV[at], ARGV[at + 1] == '1', ARGV[at + 2], tonumber(ARGV[at + 3])
    at = at + 4
    if not refusal then
      local fields = {'t', num(lastMs), 'd', payload}
      if hasKey then
        fields[#fields + 1] = 'k'
        fields[#fields + 1] = key
      end
      for i = 0, tags - 1 do
        fields[#fields + 1] = 'g'
        fields[#fields + 1] = ARGV[at + i]
        redis.call('ZADD', T, 0, ARGV[at + i]..'\\0'..pad(last))
      end
      if hasKey and compact then
        local older = redis.call('HGET', K, key)
        if older then
          local entry = redis.call('XRANGE', R, older..'-1', older..'-1')[1]
          if entry then drop(entry, false) end
        end
        if #payload == 0 then redis.call('ZADD', D, lastMs, key) else redis.call('ZREM', D, key) end
      end
      if hasKey then redis.call('HSET', K, key, num(last)) end
      redis.call('XADD', R, num(last)..'-1', unpack(fields))
      bytes = bytes + #payload
      last = last + 1
    end
    at = at + tags
  end
  reply[#reply + 1] = refusal or {'A', num(first), num(last - 1)}
end
redis.call('HSET', H, 'end', num(last), 'lastMs', num(lastMs), 'bytes', num(bytes))
redis.call('HSET', W, ARGV[1], cmsgpack.pack({ARGV[2], reply}))
return reply
`;

/**
 * KEYS: the shards' base keys. ARGV: writer. Reply: per shard [end, the writer's last attempt], or [] if it is missing.
 */
export const PROGRESS = `
local reply = {}
for i, base in ipairs(KEYS) do
  local last, done = redis.call('HGET', base..':h', 'end'), redis.call('HGET', base..':w', ARGV[1])
  reply[i] = last and {last, done and cmsgpack.unpack(done)[1] or '0'} or {}
end
return reply
`;

/** Raises a shard's log end. ARGV: the new end. */
export const ADVANCE = `${MAINTENANCE}${COMMON}
if last < tonumber(ARGV[1]) then redis.call('HSET', H, 'end', ARGV[1]) end
return {'OK'}
`;

/** Reads records. ARGV: from, records, bytes. Reply: OK, next, end, entries; or RANGE, logStart, end. */
export const READ = `${COMMON}
local from, maxRecords, maxBytes = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
if from < logStart or from > last then return {'RANGE', num(logStart), num(last)} end
local found, size, at, step = {}, 0, from, 4
while true do
  local entries = redis.call('XRANGE', R, num(at)..'-1', '+', 'COUNT', step)
  for _, entry in ipairs(entries) do
    local offset = offsetOf(entry)
    if #found >= maxRecords or size >= maxBytes then return {'OK', num(offset), num(last), found} end
    found[#found + 1] = entry
    size = size + #entry[2][4]
    at = offset + 1
  end
  if #entries < step then return {'OK', num(last), num(last), found} end
  step = math.min(step * 2, 256)
end
`;

/** Reads records with a tag. ARGV: from, records, bytes, tag. Reply: as for READ. */
export const READ_TAGGED = `${COMMON}
local from, maxRecords, maxBytes, tag = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
if from < logStart or from > last then return {'RANGE', num(logStart), num(last)} end
local found, size, low = {}, 0, '['..tag..'\\0'..pad(from)
while true do
  local members = redis.call('ZRANGEBYLEX', T, low, '['..tag..'\\0'..'9999999999999999', 'LIMIT', 0, 256)
  for _, member in ipairs(members) do
    local offset = tonumber(string.sub(member, -16))
    if #member == #tag + 17 and offset then
      if #found >= maxRecords or size >= maxBytes then return {'OK', num(offset), num(last), found} end
      local entry = redis.call('XRANGE', R, num(offset)..'-1', num(offset)..'-1')[1]
      if entry then
        found[#found + 1] = entry
        size = size + #entry[2][4]
      end
    end
    low = '('..member -- also behind members of longer tags that begin like this one
  end
  if #members < 256 then return {'OK', num(last), num(last), found} end
end
`;

/** Reads a key's latest record. ARGV: key. Reply: OK and the entry, unless it is missing or a tombstone. */
export const READ_KEY = `${COMMON}
local offset = redis.call('HGET', K, ARGV[1])
if not offset or tonumber(offset) < logStart then return {'OK'} end
if config.cleanup == 'compact' and redis.call('ZSCORE', D, ARGV[1]) then return {'OK'} end
return {'OK', redis.call('XRANGE', R, offset..'-1', offset..'-1')[1]}
`;

/**
 * Finds the first record at or after a time by binary search, which tolerates gaps. ARGV: time. Reply: OK and the
 * offset.
 */
export const AT_TIME = `${COMMON}
local low, high, time, answer = logStart, last, tonumber(ARGV[1]), last
while low < high do
  local middle = math.floor((low + high) / 2)
  local entry = redis.call('XRANGE', R, num(middle)..'-1', '+', 'COUNT', 1)[1]
  if entry and tonumber(entry[2][2]) < time then
    low = offsetOf(entry) + 1
  else
    if entry then answer = offsetOf(entry) end
    high = middle
  end
end
return {'OK', num(answer)}
`;

/**
 * Raises logStart and deletes the records below it. ARGV: the new logStart, maximum deletions. Reply: OK and whether
 * more remain; or RANGE, logStart, end.
 */
export const TRIM = `${MAINTENANCE}${COMMON}
local before = tonumber(ARGV[1])
if before > last then return {'RANGE', num(logStart), num(last)} end
logStart = math.max(logStart, before)
local limit = tonumber(ARGV[2])
local entries = redis.call('XRANGE', R, '-', num(logStart)..'-0', 'COUNT', limit) -- no entry has this id
for _, entry in ipairs(entries) do drop(entry, true) end
redis.call('HSET', H, 'logStart', num(logStart), 'bytes', num(bytes))
return {'OK', #entries == limit and '1' or '0'}
`;

/**
 * Applies retention. ARGV: the timestamp below which records or tombstones have expired, maximum records to examine.
 * Reply: OK and whether more remain.
 */
export const EXPIRE = `${COMMON}
local oldest, limit = tonumber(ARGV[1]), tonumber(ARGV[2])
local gone = 0
if config.cleanup == 'delete' and (config.retentionMs or config.retentionBytes) then
  for _, entry in ipairs(redis.call('XRANGE', R, '-', '+', 'COUNT', limit)) do
    local old = tonumber(entry[2][2]) < oldest
    if not old and not (config.retentionBytes and bytes > config.retentionBytes) then break end
    drop(entry, true)
    gone = gone + 1
    logStart = math.max(logStart, offsetOf(entry) + 1)
  end
end
if config.cleanup == 'compact' then
  for _, key in ipairs(redis.call('ZRANGEBYSCORE', D, '-inf', '('..num(oldest), 'LIMIT', 0, limit)) do
    local offset = redis.call('HGET', K, key)
    local entry = offset and redis.call('XRANGE', R, offset..'-1', offset..'-1')[1]
    if entry then drop(entry, true) end
    redis.call('ZREM', D, key)
    gone = gone + 1
  end
end
if gone > 0 then redis.call('HSET', H, 'logStart', num(logStart), 'bytes', num(bytes)) end
return {'OK', gone >= limit and '1' or '0'}
`;

/**
 * Deletes single-use producers (producer-expiry.ts). ARGV: scan cursor, entries to examine, the offset below which they
 * have expired. Reply: the next cursor.
 */
export const EXPIRE_PRODUCERS = `
local P = KEYS[1]..':p'
local cursor, entries = unpack(redis.call('HSCAN', P, ARGV[1], 'COUNT', ARGV[2]))
for i = 1, #entries, 2 do
  local kind, state = string.match(entries[i], '^mqtt/[^/]+/(%a+)/'), cmsgpack.unpack(entries[i + 1])
  if (kind == 'will' or kind == 'delayed') and state[#state][3] < tonumber(ARGV[3]) then
    redis.call('HDEL', P, entries[i])
  end
end
return {cursor}
`;

/** Creates a shard. KEYS: base, shard set. ARGV: name, config, id. Reply: OK, or EXISTS and the existing config. */
export const CREATE = `${MAINTENANCE}
local existing = redis.call('HGET', KEYS[1]..':h', 'config')
if existing then return {'EXISTS', existing} end
redis.call('HSET', KEYS[1]..':h', 'config', ARGV[2], 'id', ARGV[3], 'end', '0', 'logStart', '0', 'lastMs', '0', 'bytes', '0')
redis.call('SADD', KEYS[2], ARGV[1])
return {'OK'}
`;

/** Compares and sets a configuration. KEYS: base. ARGV: old config, new config. Reply: OK, CHANGED or NONE. */
export const CONFIGURE = `${MAINTENANCE}
local existing = redis.call('HGET', KEYS[1]..':h', 'config')
if not existing then return {'NONE'} end
if existing ~= ARGV[1] then return {'CHANGED'} end
redis.call('HSET', KEYS[1]..':h', 'config', ARGV[2])
return {'OK'}
`;

/** Deletes a shard. KEYS: base, set of shards. ARGV: name. Reply: OK or NONE. */
export const DELETE = `${MAINTENANCE}
if redis.call('SREM', KEYS[2], ARGV[1]) == 0 then return {'NONE'} end
for _, part in ipairs({'h', 'r', 'k', 't', 'd', 'p', 'w'}) do redis.call('UNLINK', KEYS[1]..':'..part) end
return {'OK'}
`;
