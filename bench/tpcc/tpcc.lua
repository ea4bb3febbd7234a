-- SPDX-License-Identifier: Apache-2.0
-- The five transactions of transactions.c as Lua procedures. A call's tag is the request's
-- warehouse, and the caller borrows the rows of other warehouses.
--
-- The rows are those of tables.h, so that the load and the check are the same: numbers and then a
-- text, separated by spaces. As in the specification, `w`, `d`, `c` and `o` are the ids of a
-- warehouse, a district, a customer and an order.
local RATE_ONE = 10000
local DISTRICTS = 10
local LINES_MAX = 15
local RECENT_ORDERS = 20
local NOTE_BYTES = 24

local format, match, integer = string.format, string.match, math.tointeger

-- Return the rows in the order of their names, with false for a missing one.
local function look_up(names)
  local found, rows = kv.get_bytes(names), {}
  for i = 1, #names do
    rows[i] = found[names[i]] or false
  end
  return rows
end

-- Return rows that must all exist.
local function read(names)
  local rows = look_up(names)
  for i = 1, #names do
    if not rows[i] then kv.refuse(names[i] .. " is missing") end
  end
  return rows
end

local function first_number(row)
  return integer(tonumber(match(row, "^-?%d+")))
end

-- Return the four numbers and the text of an account or a stock.
local function four(row)
  local a, b, c, d, text = match(row, "^(-?%d+) (-?%d+) (-?%d+) (-?%d+) (.*)")
  return a + 0, b + 0, c + 0, d + 0, text
end

local function customer_of(row)
  local discount, has_bad_credit = match(row, "^%d+ (%d+) (%d+)")
  return discount + 0, has_bad_credit ~= "0"
end

-- Return the row without its carrier, then its customer, lines, amount and carrier.
local function order_of(row)
  local head, c, lines, amount, carrier = match(row, "^(%d+ (%d+) (%d+) (%d+) %d+) (%d+)$")
  return head, c + 0, lines + 0, amount + 0, carrier + 0
end

local function last_id(name)
  return match(name, "%d+$") + 0
end

-- The customer is given by its id, or is the middle one of those with a last name.
local function find_customer(request)
  if request.c ~= 0 then return request.c end
  local prefix = format("by-name/%02d/%04d/", request.customer_d, request.last_name)
  local namesakes = kv.list(prefix, {limit = RECENT_ORDERS * LINES_MAX, bytes = true})
  if #namesakes == 0 then kv.refuse(prefix .. " is followed by no customer of that name") end
  return last_id(namesakes[(#namesakes + 1) // 2].name)
end

local function take_from_stock(key, row, wanted, is_remote)
  local quantity, sold, orders, remote_orders, text = four(row)
  quantity = quantity - wanted
  if quantity < 10 then quantity = quantity + 91 end
  if is_remote then remote_orders = remote_orders + 1 end
  kv.put_bytes(key, format("%d %d %d %d %s", quantity, sold + wanted, orders + 1, remote_orders, text))
  return text
end

local procedures = {}

function procedures.new_order(request)
  local w, d, c, lines = request.w, request.d, request.c, request.lines
  local counter = format("next-order/%02d", d)
  local names = {"warehouse", format("district/%02d", d), format("customer/%02d/%04d", d, c), counter}
  for i, line in ipairs(lines) do
    names[3 + 2 * i] = format("item/%06d", line.item)
    names[4 + 2 * i] = format("{tpcc.%d}stock/%06d", line.supplier, line.item)
  end
  local rows = look_up(names)
  for i = 1, #lines do
    if not rows[3 + 2 * i] then kv.refuse("rolled back") end
  end
  for i = 1, #names do
    if not rows[i] then kv.refuse(names[i] .. " is missing") end
  end

  local o, total = first_number(rows[4]), 0
  kv.put(counter, o + 1)
  for i, line in ipairs(lines) do
    local amount = line.quantity * first_number(rows[3 + 2 * i])
    local notes = take_from_stock(names[4 + 2 * i], rows[4 + 2 * i], line.quantity, line.supplier ~= w)
    local note = notes:sub((d - 1) * NOTE_BYTES + 1, d * NOTE_BYTES)
    kv.put_bytes(format("line/%02d/%09d/%02d", d, o, i),
      format("%d %d %d %d 0 %s", line.item, line.supplier, line.quantity, amount, note))
    total = total + amount
  end
  kv.put_bytes(format("order/%02d/%09d", d, o),
    format("%d %d %d %d %d 0", request.id, c, #lines, total, request.time))
  kv.put_bytes(format("by-customer/%02d/%04d/%09d", d, c, o), "")
  kv.put_bytes(format("undelivered/%02d/%09d", d, o), "")
  local net = total * (RATE_ONE - customer_of(rows[3])) // RATE_ONE
  return net * (RATE_ONE + first_number(rows[1]) + first_number(rows[2])) // RATE_ONE
end

function procedures.payment(request)
  local w, d, amount, c = request.w, request.d, request.amount, find_customer(request)
  local function key_of(table_name)
    return format("{tpcc.%d}%s/%02d/%04d", request.customer_w, table_name, request.customer_d, c)
  end
  local names = {"warehouse", format("district/%02d", d), key_of("customer"), key_of("account")}
  local rows = read(names)

  local balance, paid, payments, deliveries, remarks = four(rows[4])
  local _, has_bad_credit = customer_of(rows[3])
  if has_bad_credit then remarks = (format("%d/%d/%d;", w, d, amount) .. remarks):sub(1, #remarks) end
  kv.put_bytes(names[4], format("%d %d %d %d %s", balance - amount, paid + amount, payments + 1, deliveries, remarks))
  local place = match(rows[1], " (.*)"):sub(1, NOTE_BYTES // 2) .. match(rows[2], " (.*)"):sub(1, NOTE_BYTES // 2)
  kv.put_bytes(format("%s/%018d", key_of("history"), request.id),
    format("%d %d %d %d %d %s", request.id, w, d, amount, request.time, place))
  kv.add("warehouse-paid", amount)
  kv.add(format("district-paid/%02d", d), amount)
  return balance - amount
end

function procedures.order_status(request)
  local d, c = request.d, find_customer(request)
  local ids = format("%02d/%04d", d, c)
  local newest = kv.list("by-customer/" .. ids .. "/", {limit = 1, reverse = true, bytes = true})[1]
  if not newest then kv.refuse("customer/" .. ids .. " has no order") end
  local order = format("%02d/%09d", d, last_id(newest.name))
  local lines = kv.list("line/" .. order .. "/", {limit = LINES_MAX, bytes = true})
  local rows = read({"customer/" .. ids, "account/" .. ids, "order/" .. order})
  local _, _, line_count, amount, carrier = order_of(rows[3])
  if #lines ~= line_count or (match(lines[1].value, "^%d+ %d+ %d+ %d+ (%d+)") == "0") ~= (carrier == 0) then
    kv.refuse("order/" .. order .. " does not match its lines")
  end
  return amount
end

-- Deliver an order, whose account and lines are in `rows` from the position `at` on.
local function deliver(request, order, names, rows, at)
  local balance, paid, payments, deliveries, remarks = four(rows[at])
  kv.remove("undelivered/" .. order.ids)
  kv.put_bytes("order/" .. order.ids, format("%s %d", order.head, request.carrier))
  for i = at + 1, at + order.lines do
    local head, amount, note = match(rows[i], "^(%d+ %d+ %d+ (%d+)) %d+ (.*)")
    kv.put_bytes(names[i], format("%s %d %s", head, request.time, note))
    balance = balance + amount
  end
  kv.put_bytes(names[at], format("%d %d %d %d %s", balance, paid, payments, deliveries + 1, remarks))
end

function procedures.delivery(request)
  local orders, names = {}, {}
  for d = request.by_district and request.d or 1, request.by_district and request.d or DISTRICTS do
    local oldest = kv.list(format("undelivered/%02d/", d), {limit = 1, bytes = true})[1]
    if oldest then
      orders[#orders + 1] = {d = d, ids = format("%02d/%09d", d, last_id(oldest.name))}
      names[#orders] = "order/" .. orders[#orders].ids
    end
  end
  local rows = read(names)

  names = {}
  for i, order in ipairs(orders) do
    order.head, order.c, order.lines = order_of(rows[i])
    order.at = #names + 1
    names[order.at] = format("account/%02d/%04d", order.d, order.c)
    for line = 1, order.lines do
      names[#names + 1] = format("line/%s/%02d", order.ids, line)
    end
  end
  rows = read(names)
  for _, order in ipairs(orders) do
    deliver(request, order, names, rows, order.at)
  end
  return #orders
end

function procedures.stock_level(request)
  local prefix = format("line/%02d/", request.d)
  local oldest = first_number(read({format("next-order/%02d", request.d)})[1]) - RECENT_ORDERS
  local after = format("%s%09d", prefix, oldest)
  local lines = kv.list(prefix, {after = after, limit = RECENT_ORDERS * LINES_MAX, bytes = true})
  local names, is_named, low = {}, {}, 0
  for _, line in ipairs(lines) do
    local item = first_number(line.value)
    if not is_named[item] then
      is_named[item] = true
      names[#names + 1] = format("stock/%06d", item)
    end
  end
  for _, row in ipairs(read(names)) do
    if first_number(row) < request.threshold then low = low + 1 end
  end
  return low
end

return procedures
