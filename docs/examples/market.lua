-- market.lua: a marketplace's ledger, in whole cents. See docs/guide/application.md.
--
-- Each tenant has a tag, with the rows "wallet", "order/ID" and "sale/TIME/ID". All sales pay into
-- the platform's accounts. No name comes from an argument without a prefix, so a caller cannot
-- choose the key that is debited.
local FEE, SELLERS = "{platform}fee", "{platform}sellers"
kv.borrow(FEE, SELLERS)
local FEE_PERCENT, CENTS_MAX, PAGE = 3, 1000000000000, 1000

local market = {}

local function check_cents(cents)
  if math.type(cents) ~= "integer" or cents <= 0 or cents > CENTS_MAX then
    kv.refuse({code = "amount", max = CENTS_MAX})
  end
end

-- Equal widths make the names sort by time.
local function sale_at(ms)
  return string.format("sale/%015d", ms)
end

-- Give no tenant a grant for this one.
function market.top_up(a)
  check_cents(a.cents)
  kv.add("wallet", a.cents)
  return {wallet = kv.get("wallet")}
end

-- A repeat of an order's id gives its first answer.
function market.checkout(a)
  check_cents(a.cents)
  local done = kv.get("order/" .. a.order)
  if done and done.cents ~= a.cents then kv.refuse({code = "order_reused"}) end
  if done then return done end
  local has = kv.get("wallet") or 0
  if has < a.cents then kv.refuse({code = "funds", missing = a.cents - has}) end
  local sale = {cents = a.cents, fee = (a.cents * FEE_PERCENT + 99) // 100, by = kv.user()}
  kv.put("wallet", has - a.cents)
  kv.add(FEE, sale.fee)
  kv.add(SELLERS, sale.cents - sale.fee)
  kv.put("order/" .. a.order, sale)
  kv.put(sale_at(kv.now_ms()) .. "/" .. a.order, sale)
  return sale
end

-- Sum the sales from from_ms up to, but not including, to_ms.
function market.report(a)
  local sum, after = {sales = 0, cents = 0, fees = 0}, sale_at(a.from_ms)
  repeat
    local rows = kv.list("sale/", {after = after, before = sale_at(a.to_ms), limit = PAGE})
    for _, row in ipairs(rows) do
      sum.sales = sum.sales + 1
      sum.cents, sum.fees = sum.cents + row.value.cents, sum.fees + row.value.fee
    end
    after = rows[PAGE] and rows[PAGE].name
  until not after
  return sum
end

return market
