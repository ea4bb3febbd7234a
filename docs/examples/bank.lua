-- bank.lua: accounts, as rows with integers. See docs/guide/lua.md.

local function check_amount(amount)
  if math.type(amount) ~= "integer" or amount <= 0 then
    kv.refuse("the amount must be a positive integer")
  end
end

-- A name with a brace is a whole key, which the caller may have borrowed only to pay into it.
local function own(account)
  if string.sub(account, 1, 1) == "{" then kv.refuse("the account must be one of this bank") end
  return account
end

local function credit(account, amount)
  local has = kv.get(account) or 0
  if has > math.maxinteger - amount then kv.refuse("the account is full") end
  kv.put(account, has + amount)
  return has + amount
end

function balance(account)
  return kv.get(own(account)) or 0
end

function deposit(a)
  check_amount(a.amount)
  return {has = credit(a.to, a.amount)}
end

function transfer(a)
  check_amount(a.amount)
  local has = kv.get(own(a.from)) or 0
  if has < a.amount then kv.refuse("not enough") end
  kv.put(a.from, has - a.amount)
  credit(a.to, a.amount)
  return {left = kv.get(a.from)}
end
